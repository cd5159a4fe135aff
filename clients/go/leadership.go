package fencelock

import (
	"log"
	"time"
)

// How long a loss waits for OnElected to return.
const electedPatience = 500 * time.Millisecond

// leadership is the event of being elected.
type leadership struct {
	token        uint64
	lost         chan struct{}
	cause        LostCause // set before `lost` is closed
	wasOvertaken bool      // OnDeposed ran during OnElected
}

// deposal is the event of losing a leadership.
type deposal struct{ *leadership }

func (o ElectionOptions) notify(event any) error {
	switch event := event.(type) {
	case *leadership:
		if o.OnElected != nil {
			o.notifyElected(event)
		}
	case deposal:
		o.notifyDeposed(event.leadership)
	case error:
		o.OnError(event)
	}
	return nil
}

// OnElected may be the work, which only OnDeposed stops. Or it is about to start the work, so the call in order stays.
func (o ElectionOptions) notifyElected(l *leadership) {
	returned := make(chan struct{}) // unbuffered: sending waits for an early OnDeposed
	go func() {
		select {
		case <-returned:
			return
		case <-l.lost:
		}
		select {
		case <-returned:
		case <-time.After(electedPatience):
			l.wasOvertaken = true
			o.notifyDeposed(l)
			<-returned
		}
	}()
	o.OnElected(l.token)
	returned <- struct{}{}
}

func (o ElectionOptions) notifyDeposed(l *leadership) {
	if l.wasOvertaken { // one of the two calls may find nothing to stop, such as a channel that is nil or closed
		defer func() {
			if failure := recover(); failure != nil {
				log.Printf("fencelock: OnDeposed runs during and after a slow OnElected, and panicked: %v", failure)
			}
		}()
	}
	if o.OnDeposed != nil {
		o.OnDeposed(l.cause)
	}
}
