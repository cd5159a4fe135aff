// Package state has the states of a hold, and their transitions. A test compares them with those of libfencelock's hold.
package state

import "fmt"

// State is that of one acquire, from its call to the end of its lock.
type State string

// The states.
const (
	New        State = "new"
	Routing    State = "routing"    // waits for the home of its name
	Requested  State = "requested"  // a back end has the request
	Paused     State = "paused"     // between two requests of one wait
	Cancelling State = "cancelling" // the caller has its error; the back end ends the request, and returns a late grant
	Held       State = "held"
	Releasing  State = "releasing" // also after a release without an answer
	Lost       State = "lost"      // the back end may still have the rest of a set, or a lease
	Detached   State = "detached"  // not entered in Go: a lease without its client stays held until its deadline
	Ended      State = "ended"
)

var transitions = map[State][]State{
	New:        {Routing, Requested},
	Routing:    {Requested, Ended},
	Requested:  {Held, Routing, Paused, Cancelling},
	Paused:     {Requested, Ended},
	Cancelling: {Ended},
	Held:       {Releasing, Lost, Detached},
	Releasing:  {Lost, Ended},
	Lost:       {Ended},
}

// Enter panics at a transition that is not declared.
func (s *State) Enter(next State) {
	for _, allowed := range transitions[*s] {
		if allowed == next {
			*s = next
			return
		}
	}
	panic(fmt.Sprintf("fencelock: a hold cannot go from %s to %s: please report this bug", *s, next))
}
