package podnetwork

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/port/kube"
)

const serviceCIDRsPath = "/apis/networking.k8s.io/v1/servicecidrs"

// serviceCIDRs returns all ranges of ClusterIPs, also the configured ones. Before Kubernetes v1.33, it returns none.
func serviceCIDRs(ctx context.Context, api kube.API) (ranges []netip.Prefix, err error) {
	var list networkingv1.ServiceCIDRList
	data, err := api.Raw(ctx, serviceCIDRsPath)
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read the ranges of Services: %w", err)
	}
	for _, item := range list.Items {
		for _, text := range item.Spec.CIDRs {
			if p, err := netip.ParsePrefix(text); err == nil {
				ranges = append(ranges, p)
			}
		}
	}
	return ranges, nil
}

// guardedServices returns the ranges of ClusterIPs for the rule for routes: the API's if it has any, else the configured ones.
func guardedServices(ctx context.Context, api kube.API, routes vxlanguard.Routes, configured []netip.Prefix) ([]netip.Prefix, error) {
	if routes == "" {
		return configured, nil
	}
	ranges, err := serviceCIDRs(ctx, api)
	if len(ranges) == 0 {
		return configured, err
	}
	return ranges, nil
}

// servicesValue returns the same value of vxlanguard.ServicesVariable for the same ranges in any order.
func servicesValue(services []netip.Prefix) string {
	var ranges []string
	for _, p := range services {
		ranges = append(ranges, p.Masked().String())
	}
	slices.Sort(ranges)
	return strings.Join(slices.Compact(ranges), ",")
}

// ServiceRangesChanged reports whether flannel's pods have a rule for routes, with other ranges than the ServiceCIDR objects.
func ServiceRangesChanged(ctx context.Context, api kube.API, pod *corev1.PodSpec) (bool, error) {
	ranges, err := guardedServices(ctx, api, vxlanguard.SettingsOf(pod).Routes, nil)
	if len(ranges) == 0 {
		return false, err
	}
	current := corev1.EnvVar{Name: vxlanguard.ServicesVariable, Value: servicesValue(ranges)}
	return !slices.Contains(pod.Containers[0].Env, current), nil
}
