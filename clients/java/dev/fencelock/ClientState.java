package dev.fencelock;

/** The state of a client's connection. */
public enum ClientState {
    /** No session: the next strict lock opens one. */
    IDLE,
    CONNECTED,
    /** Reconnecting: locks are lost if their lease ends first. */
    DISCONNECTED,
    CLOSED
}
