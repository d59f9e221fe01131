package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"io/fs"
	"net/url"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// object reads an object with few requests: reads that follow one another share one. If
// its connection ends, another one continues.
type object struct {
	ctx          context.Context
	client       minio.Core
	path, bucket string
	info         minio.ObjectInfo

	mu   sync.Mutex
	body io.ReadCloser // nil without a request
	next int64         // where the last read ended
}

// file is an open object.
type file struct {
	*io.SectionReader
	io.Closer
}

// ReadAt returns an error if another object has replaced this one.
func (o *object) ReadAt(p []byte, at int64) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n < len(p) {
		from := at + int64(n)
		isNew := o.body == nil || o.next != from
		if isNew {
			if err := o.request(from, int64(len(p)-n)); err != nil {
				return n, explain(o.path, err)
			}
		}
		read, err := io.ReadFull(o.body, p[n:])
		n, o.next = n+read, from+int64(read)
		if err == nil {
			continue
		}
		o.end()
		if isNew && read == 0 {
			return n, explain(o.path, err)
		}
	}
	return n, nil
}

// request begins to read size bytes, or everything after the last read.
func (o *object) request(from, size int64) (err error) {
	o.end()
	if from == o.next {
		size = o.info.Size - from
	}
	var which minio.GetObjectOptions
	if err := errors.Join(which.SetMatchETag(o.info.ETag), which.SetRange(from, from+size-1)); err != nil {
		return err
	}
	o.body, _, _, err = o.client.GetObject(o.ctx, o.bucket, o.info.Key, which)
	return err
}

func (o *object) end() {
	if o.body != nil {
		_ = o.body.Close()
		o.body = nil
	}
}

// Close ends the request.
func (o *object) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.end()
	return nil
}

// fixes are for the errors of a storage, by their codes.
var fixes = map[string]string{
	minio.NoSuchBucket:                 "create the bucket, or correct its name",
	minio.AccessDenied:                 "let the owner of the credentials list the bucket, and read, write and delete objects in it",
	minio.InvalidAccessKeyID:           "correct the credentials: --s3-credentials-file FILE",
	"XAdminUserNotFound":               "correct the credentials: --s3-credentials-file FILE", // versitygw
	minio.SignatureDoesNotMatch:        "correct the credentials: --s3-credentials-file FILE",
	minio.AuthorizationHeaderMalformed: "correct the region: --s3-region REGION",
	minio.XMinioInvalidObjectName:      "name the snapshot: s3://BUCKET/NAME",
	"RequestTimeTooSkewed":             "correct the clock of this machine",
}

// explain returns an error of the storage as a fault, with the path that it is about. If
// the object does not exist, the error is fs.ErrNotExist.
func explain(p string, err error) error {
	var refused minio.ErrorResponse
	var untrusted *tls.CertificateVerificationError
	var fault *faults.Fault
	var request *url.Error
	fix := "check that this machine can reach the storage, then run the same command again"
	switch {
	case err == nil || errors.Is(err, context.Canceled) || errors.As(err, &fault):
		return err
	case errors.As(err, &untrusted):
		fix = "give the CA of the storage: --s3-ca-file FILE"
	case errors.As(err, &refused) && refused.Code == minio.NoSuchKey:
		return &fs.PathError{Op: "open", Path: p, Err: fs.ErrNotExist}
	case refused.Code != "":
		err = errors.New(refused.Code + ": " + refused.Error())
		fix = cmp.Or(fixes[refused.Code], "see the log of the storage, then run the same command again")
	case errors.As(err, &request):
		err = request.Err // without the long address
	}
	return faults.CodeFailed.Fault(p+" cannot be used", errors.New(textfile.Foreign(err.Error())), fix)
}
