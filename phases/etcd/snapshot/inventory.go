package snapshot

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const allPods = registry + "pods/"

// Inventory returns where the saved cluster has its pods. Configuration is an EncryptionConfiguration with further keys,
// or nil.
func (c *Content) Inventory(ctx context.Context, configuration []byte) (*nodeinfo.Inventory, error) {
	return readInventory(ctx, c.db, append(c.files.storageKeys(), storageKeys(configuration)...))
}

// InventoryOf is Content.Inventory for a copy of a database.
func InventoryOf(ctx context.Context, db *os.File, configuration []byte) (*nodeinfo.Inventory, error) {
	return readInventory(ctx, db, storageKeys(configuration))
}

func readInventory(ctx context.Context, db *os.File, keys []storageKey) (*nodeinfo.Inventory, error) {
	values, err := database.Values(ctx, db, nodes, allPods)
	if err != nil {
		return nil, fmt.Errorf("read the pods in the database: %w", err)
	}
	o := objects{keys: keys}
	read := func(key string, into storedObject) bool {
		plain, _ := o.open(key, values[key])
		return plain != nil && decode(plain, into) == nil
	}
	inventory := &nodeinfo.Inventory{Nodes: map[string][]string{}}
	keepsPods := map[string]bool{}
	for key := range values {
		if name, isNode := strings.CutPrefix(key, nodes); isNode {
			var n corev1.Node
			inventory.Nodes[name] = []string{}
			keepsPods[name] = !read(key, &n) || !slices.ContainsFunc(n.Spec.Taints, isOutOfService)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		name, isPod := strings.CutPrefix(key, allPods)
		var pod corev1.Pod
		switch {
		case !isPod:
		case !read(key, &pod) || pod.UID == "":
			inventory.Unreadable = append(inventory.Unreadable, name)
		case pod.DeletionTimestamp == nil && keepsPods[pod.Spec.NodeName]:
			inventory.Nodes[pod.Spec.NodeName] = append(inventory.Nodes[pod.Spec.NodeName], string(pod.UID))
		}
	}
	return inventory, nil
}

// isOutOfService reports whether a taint lets Kubernetes delete the pods of a Node without waiting for its kubelet.
func isOutOfService(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService }
