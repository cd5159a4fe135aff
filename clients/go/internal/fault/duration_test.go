package fault

import (
	"testing"
	"time"
)

func TestDurationsHaveTheUnitsOfDescribe(t *testing.T) {
	for ms, want := range map[time.Duration]string{
		0: "0 ms", 999: "999 ms", 1999: "1 s", 60000: "1 min", 185000: "3 min 5 s", 172800000: "2 d", 183660000: "2 d 3 h",
	} {
		if got := FormatDuration(ms * time.Millisecond); got != want {
			t.Errorf("%d ms: got %q, want %q", ms, got, want)
		}
	}
	if got := FormatPreciseDuration(9500 * time.Millisecond); got != "9 s 500 ms" {
		t.Errorf("9500 ms: got %q", got)
	}
}
