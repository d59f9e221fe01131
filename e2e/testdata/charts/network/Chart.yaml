apiVersion: v2
name: lab-network
version: 1.0.0
description: The pod network of e2e/internal/operator. Each node needs the program in /opt/lab-operator.
