#include "cli/private_file.h"

#include <sys/stat.h>
#include <unistd.h>

#include "cli/cli.h"

bool cli_make_private(int file)
{
    struct stat status;

    if (fstat(file, &status) < 0 || !S_ISREG(status.st_mode) || (status.st_mode & 077) == 0)
        return true;
    return fchmod(file, 0600) == 0 || status.st_uid == geteuid() || (status.st_mode & 044) == 0;
}

int cli_make_output_private(void)
{
    if (cli_make_private(STDOUT_FILENO))
        return 0;
    return cli_error("other users could read secrets in the output file, whose mode only its owner "
                     "can change: run \"chmod 600\" on that file, or \"umask 077\" before the "
                     "shell creates it");
}
