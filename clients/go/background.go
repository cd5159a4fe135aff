package fencelock

import "sync"

// backgroundWork is like a sync.WaitGroup, but work may start during a wait, and does not prolong it.
type backgroundWork struct{ running sync.Map }

func (b *backgroundWork) start(work func()) {
	done := make(chan struct{})
	b.running.Store(done, nil)
	go func() {
		work()
		b.running.Delete(done)
		close(done)
	}()
}

func (b *backgroundWork) wait() {
	var all []chan struct{}
	b.running.Range(func(done, _ any) bool {
		all = append(all, done.(chan struct{}))
		return true
	})
	for _, done := range all {
		<-done
	}
}
