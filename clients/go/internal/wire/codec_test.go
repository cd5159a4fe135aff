package wire

import "testing"

func TestUnknownFieldsAreSkippedAndDamagedOnesRefused(t *testing.T) {
	const unknown = "\x78\x01" + "\x7912345678" + "\x7a\x01x" + "\x7d1234"
	var m SessionResponse
	if err := Unmarshal([]byte(unknown+"\x12\x03\x08\xac\x02"), &m); err != nil || m.Ack.Seq != 300 {
		t.Fatal(m, err)
	}
	for _, damaged := range []string{"\x80", "\x12", "\x12\x03\x08", "\x10\x01", "\x12\x02\x0a\x00", "\x7b", "\x79123",
		"\x12\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		if Unmarshal([]byte(damaged), &m) == nil {
			t.Errorf("%q", damaged)
		}
	}
}
