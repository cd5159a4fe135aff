#include "base/output.h"

#include <errno.h>
#include <stdio.h>

int fl_output_flush(void)
{
    static int first_error;

    if ((fflush(stdout) != 0 || ferror(stdout)) && first_error == 0)
        first_error = errno != 0 ? errno : EIO;
    return first_error;
}

bool fl_output_is_lost(void)
{
    int error = fl_output_flush();

    return error != 0 && error != EPIPE;
}
