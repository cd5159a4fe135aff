package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;

/** An argument is invalid. */
public final class InvalidArgument extends FencelockException {
    private final String field;

    InvalidArgument(ErrorInfo error) {
        super(error);
        field = error.field();
    }

    public InvalidArgument(String field, String message) {
        super(-2, "", message);
        this.field = field;
    }

    /** The argument's name. */
    public String field() {
        return field;
    }
}
