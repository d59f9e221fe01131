package kube

import (
	"context"
	"net/http"
	"net/url"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
)

// asObjectMetadata asks for an object without its content.
const asObjectMetadata = runtime.ContentTypeJSON + ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1, " + runtime.ContentTypeJSON

// Touch updates the named object without changing it. An API server stores such an update if it
// read the object with another key than it writes with (k8s.io/apiserver v0.37, storage/etcd3).
// It does not change obj.
func Touch(ctx context.Context, api API, obj Object) error {
	switch a := api.(type) {
	case Except:
		return Touch(ctx, a.API, obj)
	case patient:
		return Touch(ctx, a.API, obj)
	case *Client:
		return a.touch(ctx, obj)
	}
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	live := k.empty(obj)
	if err := api.Get(ctx, live); err != nil {
		return err
	}
	return api.Update(ctx, live)
}

// touch sends an empty patch, so the object's content travels in neither direction.
func (c *Client) touch(ctx context.Context, obj Object) error {
	k, err := kindOfNamed(obj)
	if err != nil {
		return err
	}
	_, err = c.do(ctx, call{
		method: http.MethodPatch, path: k.pathOf(obj), query: url.Values{"fieldManager": {manager}},
		accept: asObjectMetadata, contentType: string(types.MergePatchType), body: struct{}{},
	})
	return err
}
