package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;
import static java.lang.foreign.ValueLayout.JAVA_INT;

import dev.fencelock.FencelockLibrary.SetMember;
import java.util.List;
import java.util.stream.IntStream;

/**
 * One name in a set of locks. You pass members to {@link Client#acquireSet}, and {@link Lock#members} returns them.
 *
 * @param permits the number of permits, if this name is a semaphore
 * @param slots   the numbers of the permits that you were granted, ascending
 */
public record Member(String name, Mode mode, int permits, List<Integer> slots) {
    public Member {
        text(name, "name");
        required(mode, "mode");
        slots = List.copyOf(required(slots, "slots"));
    }

    public static Member exclusive(String name) {
        return new Member(name, Mode.EXCLUSIVE, 0, List.of());
    }

    public static Member shared(String name) {
        return new Member(name, Mode.SHARED, 0, List.of());
    }

    public static Member counted(String name, int permits) {
        return new Member(name, Mode.COUNTED, permits, List.of());
    }

    /** The first of {@link #slots}, or {@link Lock#NO_SLOT}. */
    public int slot() {
        return slots.isEmpty() ? Lock.NO_SLOT : slots.getFirst();
    }

    static Member of(SetMember member) {
        int count = member.slot() == Lock.NO_SLOT ? 0 : member.take();
        return new Member(member.name(), Mode.of(member.mode()), member.limit(),
            IntStream.range(0, count).mapToObj(i -> member.slots().getAtIndex(JAVA_INT, i)).toList());
    }

    SetMember toNative() {
        return new SetMember(name, mode.ordinal() + 1, permits, 0, 0, null);
    }
}
