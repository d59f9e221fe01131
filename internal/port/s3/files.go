package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// partSize is how many bytes of an upload are in memory. A storage accepts 10,000 parts.
	partSize = 8 << 20
	// maxNames is the limit for the entries of a directory.
	maxNames = 100_000
)

// Stat also takes objects and directories in a bucket.
func (h *Host) Stat(ctx context.Context, p string) (host.Info, error) {
	if !IsObject(p) {
		return h.Host.Stat(ctx, p)
	}
	c, bucket, key, err := h.locate(ctx, p)
	if err != nil {
		return host.Info{}, err
	}
	if !strings.HasSuffix(p, "/") {
		o, err := c.StatObject(ctx, bucket, key, minio.StatObjectOptions{})
		return host.Info{Mode: 0o600, Size: o.Size, Changed: o.LastModified}, explain(p, err)
	}
	info := host.Info{Mode: fs.ModeDir | 0o700, Names: []string{}}
	for o := range c.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: key}) {
		if o.Err != nil || len(info.Names) == maxNames {
			return host.Info{}, explain(p, cmp.Or(o.Err, errors.New("it has too many objects")))
		}
		if !strings.HasSuffix(o.Key, "/") {
			info.Names = append(info.Names, path.Base(o.Key))
		}
	}
	for u := range c.ListIncompleteUploads(ctx, bucket, key, false) {
		// Not all credentials may list these. Then a rule of the bucket has to remove them.
		if u.Err == nil && u.UploadID != "" {
			info.Names = append(info.Names, host.TempPrefix(path.Base(u.Key)))
		}
	}
	slices.Sort(info.Names)
	return info, ctx.Err()
}

// Open also takes objects.
func (h *Host) Open(ctx context.Context, p string) (host.File, error) {
	if !IsObject(p) {
		return h.Host.Open(ctx, p)
	}
	c, bucket, key, err := h.locate(ctx, p)
	if err != nil {
		return nil, err
	}
	info, err := c.StatObject(ctx, bucket, key, minio.StatObjectOptions{})
	if err != nil {
		return nil, explain(p, err)
	}
	o := &object{ctx: ctx, client: minio.Core{Client: c}, path: p, bucket: bucket, info: info, next: -1}
	return file{io.NewSectionReader(o, 0, info.Size), o}, nil
}

// Create also takes objects. After an error, the storage keeps nothing of it.
func (h *Host) Create(ctx context.Context, p string, perm fs.FileMode, write func(io.Writer) error) error {
	if !IsObject(p) {
		return h.Host.Create(ctx, p, perm, write)
	}
	if _, err := h.Stat(ctx, p); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, error(&fs.PathError{Op: "create", Path: p, Err: fs.ErrExist}))
	}
	c, bucket, key, err := h.locate(ctx, p)
	if err != nil {
		return err
	}
	in, out := io.Pipe()
	written := make(chan error, 1)
	sent := &counter{Writer: out}
	go func() {
		err := write(sent)
		out.CloseWithError(err)
		written <- err
	}()
	// The storage verifies the MD5 of each part. To Google Cloud Storage, minio-go v7.4 sends
	// a single stream, whose MD5 cannot be known in advance.
	options := minio.PutObjectOptions{PartSize: partSize, SendContentMd5: !s3utils.IsGoogleEndpoint(*c.EndpointURL())}
	_, err = c.PutObject(ctx, bucket, key, in, -1, options)
	in.CloseWithError(explain(p, err))
	if failed := <-written; failed != nil {
		return failed
	}
	// If the last answer is lost, the request is repeated, but the upload has ended.
	isLost := minio.ToErrorResponse(err).Code == minio.NoSuchUpload
	if err != nil && !isLost {
		return explain(p, err)
	}
	info, missing := h.Stat(ctx, p)
	if missing == nil && !isLost && info.Size != sent.size {
		missing = fmt.Errorf("it has %d bytes, and %d were sent", info.Size, sent.size)
	}
	if missing != nil {
		return explain(p, cmp.Or(err, missing))
	}
	return nil
}

// counter counts the bytes that are written through it.
type counter struct {
	io.Writer
	size int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.size += int64(n)
	return n, err
}

// Mkdir does nothing for a directory in a bucket.
func (h *Host) Mkdir(ctx context.Context, p string, perm fs.FileMode) error {
	if IsObject(p) {
		return nil
	}
	return h.Host.Mkdir(ctx, p, perm)
}

// Remove also takes objects and unfinished uploads.
func (h *Host) Remove(ctx context.Context, p string) error {
	if !IsObject(p) {
		return h.Host.Remove(ctx, p)
	}
	c, bucket, key, err := h.locate(ctx, p)
	if err != nil {
		return err
	}
	dir, name := path.Split(key)
	if name, isUpload := strings.CutSuffix(name, host.TempPrefix("")[1:]); isUpload {
		return explain(p, c.RemoveIncompleteUpload(ctx, bucket, dir+name[1:]))
	}
	// Old versions are left alone: they protect against whoever controls this node.
	h.versioning.Do(func() {
		o, err := c.StatObject(ctx, bucket, key, minio.StatObjectOptions{})
		if err == nil && o.VersionID != "" && o.VersionID != "null" {
			workflow.Warn(ctx, "bucket "+bucket+" keeps versions, so removing a snapshot frees no space "+
				"until a lifecycle rule expires noncurrent versions")
		}
	})
	return explain(p, c.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{}))
}
