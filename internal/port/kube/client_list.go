package kube

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	// pageSize is how many objects an answer to List has at most, and
	// smallestPage how many always fit into an answer.
	pageSize, smallestPage = 500, 4
	// nodePageSize is smaller, because Nodes arrive with their images, and a page is in memory
	// several times while it is decoded.
	nodePageSize = 200
	// asLists and asMetadata are the forms in which a server may answer: errors are JSON if it
	// does not know the others.
	asLists    = runtime.ContentTypeProtobuf + ", " + runtime.ContentTypeJSON
	asMetadata = runtime.ContentTypeProtobuf + metadata + ", " + runtime.ContentTypeJSON + metadata + ", " + runtime.ContentTypeJSON
	metadata   = ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
)

// List implements API. It reads the list in pages, so that one of any length
// keeps within the limit of an answer, and as Protocol Buffers, which take a
// quarter of the time and less memory than JSON.
func (c *Client) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	k, err := kindOfList(list)
	if err != nil {
		return err
	}
	r := call{method: http.MethodGet, path: k.path(namespace, ""), query: url.Values{}, accept: asLists}
	size := pageSize
	switch list.(type) {
	case *NodeMetaList:
		r.accept = asMetadata
	case *corev1.NodeList:
		size = nodePageSize
	}
	most, isPartial := PageLimit(ctx)
	if isPartial {
		size = most
	}
	if selector != "" {
		r.query.Set("labelSelector", selector)
	}
	var earlier reflect.Value // the items of earlier pages
	for {
		r.query.Set("limit", strconv.Itoa(size))
		page := reflect.New(reflect.TypeOf(list).Elem())
		err := c.into(ctx, r, page.Interface().(runtime.Object))
		if errors.Is(err, errTooLarge) && size > smallestPage {
			size /= 5
			continue
		}
		if err != nil {
			return err
		}
		items := page.Elem().FieldByName("Items")
		if err := slim(page.Interface().(runtime.Object)); err != nil {
			return err
		}
		if earlier.IsValid() {
			items.Set(reflect.AppendSlice(earlier, items))
		}
		next := page.Interface().(metav1.ListInterface).GetContinue()
		if next == "" || isPartial {
			reflect.ValueOf(list).Elem().Set(page.Elem())
			return nil
		}
		earlier = reflect.ValueOf(items.Interface())
		r.query.Set("continue", next)
	}
}

// slim removes what List does not return: it is most of a large list.
func slim(list runtime.Object) error {
	return meta.EachListItem(list, func(item runtime.Object) error {
		if o, ok := item.(metav1.Object); ok {
			o.SetManagedFields(nil)
		}
		if n, ok := item.(*corev1.Node); ok {
			n.Status.Images = nil
		}
		return nil
	})
}

type firstPageKey struct{}

// FirstPage returns a context in which Client.List reads at most that many objects. The list has a continue token
// if there are more.
func FirstPage(ctx context.Context, size int) context.Context {
	return context.WithValue(ctx, firstPageKey{}, size)
}

// PageLimit returns the size that FirstPage has set.
func PageLimit(ctx context.Context) (size int, isSet bool) {
	size, isSet = ctx.Value(firstPageKey{}).(int)
	return size, isSet
}
