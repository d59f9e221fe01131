package main

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"sync"
	"time"
)

const (
	networkPath = "/apis/lab.hactl.io/v1/networks/default"
	agentsPath  = "/apis/apps/v1/namespaces/lab-network/daemonsets/lab-agent"
	// lag is how long a change of the Network takes to reach the DaemonSet. Helm has returned by then.
	lag = 8 * time.Second
	// webhookLag is how long after the first DaemonSet the webhook begins to answer.
	webhookLag = 30 * time.Second
)

// network is the object that the chart's values become.
type network struct {
	Spec struct {
		Image string
		// Pools is an atomic list, so whoever fills in a default owns all of it.
		Pools []pool
		// MTU is that of the pods' routes. Isolate makes agents that are ready, and route nothing.
		MTU     int
		Isolate bool
	}
}

type pool struct {
	CIDR      string `json:"cidr"`
	BlockSize int    `json:"blockSize"`
}

const agents = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: lab-agent}
spec:
  selector: {matchLabels: {app: lab-agent}}
  template:
    metadata: {labels: {app: lab-agent}}
    spec:
      hostNetwork: true
      serviceAccountName: lab-operator
      terminationGracePeriodSeconds: 1
      tolerations: [{operator: Exists}]
      containers:
      - name: agent
        image: %q
        command: [/host/opt/lab-operator, agent]
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: MTU, value: "%d"}
        - {name: ISOLATE, value: "%t"}
        readinessProbe: {tcpSocket: {port: 9099}, periodSeconds: 1}
        securityContext: {privileged: true, runAsUser: 0}
        volumeMounts: [{name: host, mountPath: /host}, {name: cni, mountPath: /cni}]
      volumes:
      - {name: host, hostPath: {path: /}}
      - {name: cni, hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}}
`

func newManager(api *client) func() error {
	deployed := ""
	startWebhook := sync.OnceFunc(func() { time.AfterFunc(webhookLag, serveWebhook) })
	return func() error {
		n, err := get[network](api, networkPath)
		if err != nil {
			return err
		}
		if err := fillDefaults(api, n.Spec.Pools); err != nil {
			return err
		}
		wanted := fmt.Sprintf(agents, n.Spec.Image, n.Spec.MTU, n.Spec.Isolate)
		if wanted == deployed {
			return nil
		}
		time.Sleep(lag)
		if err := api.patch(agentsPath, applyPatch, wanted); err != nil {
			return err
		}
		deployed = wanted
		startWebhook()
		return nil
	}
}

func fillDefaults(api *client, pools []pool) error {
	lacking := false
	for i := range pools {
		if pools[i].BlockSize == 0 {
			pools[i].BlockSize, lacking = 24, true
		}
	}
	list, err := json.Marshal(pools)
	if err != nil || !lacking {
		return err
	}
	return api.patch(networkPath, mergePatch, `{"spec": {"pools": `+string(list)+`}}`)
}

// serveWebhook admits everything.
func serveWebhook() {
	admit := func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Request struct{ UID string } }
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, `{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": {"uid": %q, "allowed": true}}`, review.Request.UID)
	}
	pair, err := tls.LoadX509KeyPair("/tls/tls.crt", "/tls/tls.key")
	if err != nil {
		log.Fatal(err)
	}
	server := &http.Server{
		Addr: ":9443", Handler: http.HandlerFunc(admit), ReadHeaderTimeout: time.Minute,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}},
	}
	log.Fatal(server.ListenAndServeTLS("", ""))
}
