#include "cli/teams/secret.h"

#include <errno.h>
#include <time.h>

#include "base/file.h"

bool cli_check_identity(struct cli_common *common, const char *identity)
{
    struct fl_str text = fl_str_from(identity);

    if (text.len == 0 || text.len > FL_IDENTITY_MAX || !fl_str_is_utf8(text) ||
        fl_str_has_control(text))
        cli_usage_error(common, "IDENTITY must be 1 to 128 bytes of text");
    else if (fl_has_credential(identity))
        cli_usage_error(common, "IDENTITY must be a name such as payments, not a secret");
    return common->exit_code == -1;
}

void cli_secret_init(struct cli_secret *secret, const char *identity, uint64_t days)
{
    fl_credential_digest(fl_str_from(fl_secret_new(secret->text)), secret->digest);
    secret->is_stored = secret->may_be_valid = false;
    secret->item = (struct fl_access_item){
        .who = fl_str_from(identity),
        .digest = {(const char *)secret->digest, sizeof secret->digest},
        .value = days != 0 ? (uint64_t)time(NULL) + days * 86400 : 0,
    };
    fl_secret_id(&secret->item, secret->id);
}

/* Some file systems report a full disk only at a sync. */
int cli_secret_sync(void)
{
    int error = fl_output_flush();

    return error == 0 && fsync(STDOUT_FILENO) != 0 && errno != EINVAL ? errno : error;
}
