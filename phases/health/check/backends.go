package check

import (
	"context"
	"errors"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
)

// awaitBackends returns a broken path unless a controller writes an EndpointSlice for the new Service, as it does even for
// a selector without pods. The other paths cannot show that, because they use a slice of hactl's own.
func (s *starter) awaitBackends(ctx context.Context) []Path {
	try := func(ctx context.Context) error {
		var list discoveryv1.EndpointSliceList
		if err := s.API.List(ctx, &list, s.Setup.Namespace, discoveryv1.LabelServiceName+"="+s.Setup.ID); err != nil {
			return err
		}
		if slices.ContainsFunc(list.Items, func(slice discoveryv1.EndpointSlice) bool { return slice.Name != s.Setup.ID }) {
			return nil
		}
		return errors.New("no controller writes its EndpointSlice")
	}
	return inState(tryAll(ctx, s.catchUp(), []attempt{{Path{Kind: Backends}, try}}), Broken)
}
