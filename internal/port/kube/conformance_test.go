package kube_test

import (
	"testing"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestConformance(t *testing.T) {
	apis := map[string]func() kube.API{
		"Memory":           func() kube.API { return kubetest.NewMemory() },
		"Overlay":          func() kube.API { return kube.NewOverlay(kubetest.NewMemory()) },
		"OverlayOfOverlay": func() kube.API { return kube.NewOverlay(kube.NewOverlay(kubetest.NewMemory())) },
		"Client":           func() kube.API { return kube.NewTestClient(t) },
	}
	for name, api := range apis {
		t.Run(name, func(t *testing.T) { testAPI(t, api) })
	}
}
