package dev.fencelock;

import dev.fencelock.FencelockLibrary.ErrorInfo;

/** The credential or certificate was refused, or does not allow this. */
public final class PermissionDenied extends FencelockException {
    public PermissionDenied(String message) {
        super(-17, "", message);
    }

    PermissionDenied(ErrorInfo error) {
        super(error);
    }
}
