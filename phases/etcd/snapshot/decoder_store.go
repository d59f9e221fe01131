package snapshot

import (
	"context"
	"net"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/hactl/hactl/internal/node/recreate"
)

// objectStore is as much of etcd as an API server needs to read single objects. It needs no etcd on the machine, and
// keeps what was decrypted off the disk. Its lists are empty, so that the server's controllers have nothing to do, and
// it forgets what the server writes.
type objectStore struct {
	pb.UnimplementedKVServer
	values map[string][]byte
}

// serveObjects serves an objectStore on a Unix socket until stop is called.
func serveObjects(socket string, list []*recreate.Encoded) (stop func(), err error) {
	store := &objectStore{values: map[string][]byte{}}
	for _, e := range list {
		store.values[registry+e.Key()] = e.Value
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}
	server := grpc.NewServer(grpc.WaitForHandlers(true)) // the values are valid only for the caller
	pb.RegisterKVServer(server, store)
	go func() { _ = server.Serve(listener) }() // a failure shows as an API server that does not answer
	return server.Stop, nil
}

func (s *objectStore) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	response := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 1}}
	if value, found := s.values[string(r.Key)]; found && len(r.RangeEnd) == 0 {
		response.Kvs = []*mvccpb.KeyValue{{Key: r.Key, Value: value, CreateRevision: 1, ModRevision: 1, Version: 1}}
		response.Count = 1
	}
	return response, nil
}

func (*objectStore) Txn(context.Context, *pb.TxnRequest) (*pb.TxnResponse, error) {
	header := &pb.ResponseHeader{Revision: 1}
	put := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{Header: header}}}
	return &pb.TxnResponse{Header: header, Succeeded: true, Responses: []*pb.ResponseOp{put}}, nil
}
