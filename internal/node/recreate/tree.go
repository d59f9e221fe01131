package recreate

import "k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

// tree is decoded JSON. Objects have no Go type here, because custom resources and later versions have none.
type tree = map[string]any

// field returns the value at a path without copying it, and the zero value if there is none of that type.
func field[T any](t tree, path ...string) T {
	value, _, _ := unstructured.NestedFieldNoCopy(t, path...)
	typed, _ := value.(T)
	return typed
}

func text(t tree, path ...string) string { return field[string](t, path...) }

func branch(t tree, path ...string) tree { return field[tree](t, path...) }

// branches returns the objects in the list at a path.
func branches(t tree, path ...string) (list []tree) {
	for _, item := range field[[]any](t, path...) {
		if b, isTree := item.(tree); isTree {
			list = append(list, b)
		}
	}
	return list
}

// drop deletes keys from a tree, which may be nil.
func drop(t tree, keys ...string) {
	for _, key := range keys {
		delete(t, key)
	}
}

// dropItems deletes the items of the list t[key] that match, and the list if none is left.
func dropItems[T any](t tree, key string, matches func(T) bool) {
	var kept []any
	for _, item := range field[[]any](t, key) {
		if typed, is := item.(T); !is || !matches(typed) {
			kept = append(kept, item)
		}
	}
	delete(t, key)
	if len(kept) > 0 {
		t[key] = kept
	}
}

// dropEmpty deletes the keys whose values are empty objects.
func dropEmpty(t tree, keys ...string) {
	for _, key := range keys {
		if b, isTree := t[key].(tree); isTree && len(b) == 0 {
			delete(t, key)
		}
	}
}
