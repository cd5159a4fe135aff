package fencelock

import (
	"reflect"
	"runtime"
	"sync"
)

// annex keeps a V beside a *K until that is collected. It is for released error types, where a further field would break
// programs that write them without field names.
type annex[K, V any] struct {
	byAddress sync.Map // a pointer as key would keep its object alive
}

// put takes a key that is an allocation of its own, once.
func (a *annex[K, V]) put(key *K, value V) {
	address := reflect.ValueOf(key).Pointer()
	a.byAddress.Store(address, value)
	runtime.SetFinalizer(key, func(*K) { a.byAddress.Delete(address) })
}

func (a *annex[K, V]) get(key *K) (V, bool) {
	found, _ := a.byAddress.Load(reflect.ValueOf(key).Pointer())
	runtime.KeepAlive(key)
	value, ok := found.(V)
	return value, ok
}
