package dev.fencelock;

/**
 * The leader of an election.
 *
 * @param client its name, as the client chose it
 * @param token  0: there is no leader
 */
public record Leader(String client, long token) {}
