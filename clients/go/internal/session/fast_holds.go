package session

import "github.com/fencelock/fencelock/clients/go/internal/wire"

// fastHoldsPerPage fit in one message, even with the longest names.
const fastHoldsPerPage = 100

// fastHolds returns at least one page. A lock that is being released is included, because the gateway must know it to
// release it without the session's list.
func (s *Session) fastHolds() []*wire.FastHolds {
	page := &wire.FastHolds{}
	pages := []*wire.FastHolds{page}
	for _, r := range s.requests {
		if !r.is(held) && !r.is(releasing) || r.Grant.Token != 0 || r.Grant.FastToken == 0 {
			continue
		}
		if len(page.Holds) == fastHoldsPerPage {
			page.More = true
			page = &wire.FastHolds{}
			pages = append(pages, page)
		}
		page.Holds = append(page.Holds, wire.KnownHold{Name: r.Wanted.Name, RequestID: r.Wanted.RequestID, FastToken: r.Grant.FastToken})
	}
	return pages
}

func (s *Session) sendResume() {
	s.stream.Send(wire.SessionRequest{Resume: &wire.Resume{SessionID: s.id}, WaitForSelf: true, FastHolds: s.fastHolds()[0],
		ResumesWithFastHolds: true})
}

// sendFastHolds starts again from the first page, because the locks may have changed since the resume. The gateway has
// answered, so the wait for it starts again, too.
func (s *Session) sendFastHolds() {
	s.sentAt = s.now
	for _, page := range s.fastHolds() {
		s.stream.Send(wire.SessionRequest{FastHolds: page})
	}
}
