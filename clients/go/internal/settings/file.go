package settings

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/fencelock/fencelock/clients/go/internal/clock"
)

// reloadPatience is how long Reload waits for the files. It is short, because a file system that hangs must not make a
// lease expire.
const reloadPatience = 50 * time.Millisecond

// renewPatience is how long Renew waits for the files. The refused call would fail without the new secret, so this time
// is long enough for a busy machine.
const renewPatience = time.Second

// Reloaded is a value that is read from files that can change. While the files are invalid, it keeps the last good
// value.
type Reloaded[T any] struct {
	read    func() (T, error) // read is nil if the value does not come from a file.
	Path    string            // Path is the file that Poll follows, or empty.
	mutex   sync.Mutex
	value   T
	reading chan struct{} // reading is closed when the running read ends. It is nil if no read is running.
}

func load[T any](read func() (T, error)) (*Reloaded[T], error) {
	value, err := read()
	return &Reloaded[T]{read: read, value: value}, err
}

// Current returns the latest value, without reading any file.
func (r *Reloaded[T]) Current() T {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.value
}

// Reload reads the files again, and returns the value. If the read is slow, it continues in the background, and Reload
// returns the previous value.
func (r *Reloaded[T]) Reload(ctx context.Context) T { return r.reload(ctx, reloadPatience) }

// Renew is like Reload, but waits longer for the read. Use it after a server has refused the value.
func (r *Reloaded[T]) Renew(ctx context.Context) T { return r.reload(ctx, renewPatience) }

// Poll is like Renew, but reads only a regular file, because a read of a pipe or a terminal could take input that is
// meant for the application. It blocks while the file system hangs.
func (r *Reloaded[T]) Poll(ctx context.Context) {
	if info, err := os.Stat(r.Path); err == nil && info.Mode().IsRegular() {
		r.Renew(ctx)
	}
}

func (r *Reloaded[T]) reload(ctx context.Context, patience time.Duration) T {
	if r.read != nil {
		clock.Sleep(ctx, patience, r.startReading())
	}
	return r.Current()
}

func (r *Reloaded[T]) startReading() <-chan struct{} {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.reading == nil {
		r.reading = make(chan struct{})
		go r.update()
	}
	return r.reading
}

func (r *Reloaded[T]) update() {
	value, err := r.read()
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if err == nil {
		r.value = value
	}
	close(r.reading)
	r.reading = nil
}

// anchor returns a path that still works after a change of directory. Symbolic links are not resolved, because
// Kubernetes updates a Secret by swapping one. If the file cannot be reached from the root directory, the path stays as
// it is.
func anchor(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	anchored, err := absolute(path)
	if err == nil {
		_, err = os.Stat(anchored)
	}
	if err != nil {
		return path
	}
	return anchored
}

// absolute returns the absolute form of a relative path. It avoids filepath.Abs on Unix, where that could name a
// different file: it trusts $PWD, and simplifies "link/..".
func absolute(path string) (string, error) {
	if runtime.GOOS == "windows" {
		return filepath.Abs(path)
	}
	directory, err := syscall.Getwd()
	return strings.TrimSuffix(directory, "/") + "/" + path, err
}

func readFile(path string, sizeMax int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil && mayBeSecret(path) {
		return nil, fmt.Errorf("cannot read the file (%v): set its path, not its content", errors.Unwrap(err))
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, sizeMax+1))
	if int64(len(content)) > sizeMax {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, sizeMax>>20)
	}
	return content, err
}

// mayBeSecret reports whether a supposed path looks like PEM, Base64-encoded PEM or a credential. Error messages must
// not quote such a value.
func mayBeSecret(path string) bool {
	return strings.Contains(path, "-----") || strings.HasPrefix(path, "LS0t") ||
		len(path) >= 32 && !strings.ContainsAny(path, `/\.`)
}
