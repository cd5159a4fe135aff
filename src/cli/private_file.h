/* Keeps other users from reading a secret in a file that we did not create. The shell creates the
 * file of `> FILE` readable for all users. */
#ifndef FL_CLI_PRIVATE_FILE_H
#define FL_CLI_PRIVATE_FILE_H

/* Removes the permissions of the group and of others, if `file` is a regular file. Returns false
 * if it belongs to another user and stays readable. It is no error if our own file keeps its mode,
 * because some file systems have no modes. */
bool cli_make_private(int file);
/* The same for standard output. Returns the exit code, and reports a failure. */
int cli_make_output_private(void);

#endif
