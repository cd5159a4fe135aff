package dev.fencelock;

/** The state of a client's connection. */
public enum ClientState {
    /** The client has no session. It opens one with the next request for a strict lock. */
    IDLE,
    CONNECTED,
    /** The client is reconnecting. Its locks are lost if their TTL runs out first. */
    DISCONNECTED,
    CLOSED
}
