package dev.fencelock;

import static dev.fencelock.Arguments.required;
import static dev.fencelock.Arguments.text;

import dev.fencelock.FencelockLibrary.SetMember;

/**
 * One name in a set of locks. You pass members to {@link Client#acquireSet}, and {@link Lock#members} returns them.
 *
 * @param permits the number of permits, if this name is a semaphore
 * @param slot    the number of the permit that you were granted, or {@link Lock#NO_SLOT}
 */
public record Member(String name, Mode mode, int permits, int slot) {
    public Member {
        text(name, "name");
        required(mode, "mode");
    }

    public static Member exclusive(String name) {
        return new Member(name, Mode.EXCLUSIVE, 0, Lock.NO_SLOT);
    }

    public static Member shared(String name) {
        return new Member(name, Mode.SHARED, 0, Lock.NO_SLOT);
    }

    public static Member counted(String name, int permits) {
        return new Member(name, Mode.COUNTED, permits, Lock.NO_SLOT);
    }

    static Member of(SetMember member) {
        return new Member(member.name(), Mode.of(member.mode()), member.limit(), member.slot());
    }

    SetMember toNative() {
        return new SetMember(name, mode.ordinal() + 1, permits, 0, 0, null);
    }
}
