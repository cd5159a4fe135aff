package session

import (
	"testing"

	"github.com/fencelock/fencelock/clients/go/internal/wire"
)

func TestACloseDoesNotOvertakeTheReleaseOfALockThatWasGivenUp(t *testing.T) {
	for giveUp, sent := range map[wire.GiveUp]string{0: "Heartbeat Close", wire.NoProgress: "Heartbeat Release Close"} {
		s, r := newWaiter(t)
		s.at(600, grant(r), "granted")
		s.at(700, broken, "drop")
		r.GiveUp = giveUp
		s.at(700, func() { s.Release(r); s.Close() }, "")
		s.at(1300, nil, "Resume")
		s.at(1300, page("", "", r), sent)
	}
}
