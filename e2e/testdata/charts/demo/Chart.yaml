apiVersion: v2
name: demo
description: A workload with a password.
version: 1.0.0
