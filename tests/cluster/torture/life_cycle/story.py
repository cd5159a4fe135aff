"""What happened in one program, as spans of time on the machine's monotonic clock.

    source   `what`
    player   an actor, and its calls: actor, lock, force, lead, elect, resign, leave, close
             code under a lock: block, hold, term (of lead)
             notice: a holder waits for its loss listener
             listeners: on_lost, on_error, on_state
    watch    grant, until the end of that hold. The watch learns of both late, and never early
    stage    rival, from after its grant; stuck: the stage has waited in vain
"""
import math
import threading

NEVER = math.inf


class Span:
    """Has the fields of its two events, as text. A missing field is empty."""

    def __init__(self, key, begin, **fields):
        self.key, self.begin, self.end = key, begin, NEVER
        vars(self).update(fields)

    def __getattr__(self, _field):
        return ""

    def __repr__(self):
        fields = [f"{name}={value}" for name, value in vars(self).items()
                  if value != "" and name not in ("key", "begin", "end", "what")]
        return " ".join([self.key, *fields])

    @property
    def is_open(self):
        return self.end == NEVER


class Story:
    def __init__(self):
        self.spans, self.changed = {}, threading.Condition()

    def begin(self, key, time, **fields):
        with self.changed:
            self.spans[key] = Span(key, time, **fields)
            self.changed.notify_all()

    def end(self, key, time, **fields):
        with self.changed:
            vars(self.spans[key]).update(fields, end=time)
            self.changed.notify_all()

    def find(self, *kinds, **fields):
        with self.changed:
            found = [span for span in self.spans.values() if span.what in kinds
                     and all(getattr(span, name) == value for name, value in fields.items())]
        return sorted(found, key=lambda span: span.begin)

    def __str__(self):
        with self.changed:
            spans = sorted(self.spans.values(), key=lambda span: span.begin)
        zero = spans[0].begin
        return "\n".join(f"{span.begin - zero:8.3f} {span.end - zero:8.3f}  {span!r}" for span in spans)
