#include "protocol/client_counts.h"

#include <string.h>

#include "base/assert.h"

enum { KEY_LIMIT, KEY_KIND, KEY_TEXT };

const char *fl_limit_text(enum fl_limit limit)
{
    static const char *const texts[FL_LIMITS] = {
        [FL_LIMIT_NONE] = "none",
        [FL_LIMIT_OVERLOAD] = "overload",
        [FL_LIMIT_CLIENT_ACQUIRES] = "client_acquires",
        [FL_LIMIT_IDENTITY_ACQUIRES] = "identity_acquires",
        [FL_LIMIT_NAME_ACQUIRES] = "name_acquires",
        [FL_LIMIT_CLIENT_QUERIES] = "client_queries",
        [FL_LIMIT_QUOTA] = "quota",
        [FL_LIMIT_CLIENT_SESSIONS] = "client_sessions",
        [FL_LIMIT_CLIENT_HOLDS] = "client_holds",
        [FL_LIMIT_CLIENT_WAITS] = "client_waits",
        [FL_LIMIT_NAME_WAITS] = "name_waits",
        [FL_LIMIT_PREFIX_HOLDS] = "prefix_holds",
        [FL_LIMIT_PREFIX_WAITS] = "prefix_waits",
        [FL_LIMIT_CLIENT_WATCHES] = "client_watches",
    };

    return texts[limit];
}

void fl_client_counts_add(struct fl_top *counts, struct fl_counted_client client,
                          enum fl_limit limit, uint64_t count)
{
    char key[FL_CLIENT_KEY_MAX];

    FL_REQUIRE(client.text.len <= FL_CLIENT_MAX);
    key[KEY_LIMIT] = (char)limit;
    key[KEY_KIND] = (char)client.kind;
    if (client.text.len != 0)
        memcpy(key + KEY_TEXT, client.text.data, client.text.len);
    fl_top_add(counts, (struct fl_str){key, KEY_TEXT + client.text.len}, count);
}

bool fl_client_counts_read_key(struct fl_str key, struct fl_counted_client *ret_client,
                               enum fl_limit *ret_limit)
{
    const uint8_t *bytes = (const uint8_t *)key.data;

    if (key.len < KEY_TEXT || bytes[KEY_LIMIT] >= FL_LIMITS || bytes[KEY_KIND] >= FL_COUNTED_KINDS)
        return false;
    *ret_limit = (enum fl_limit)bytes[KEY_LIMIT];
    ret_client->kind = (enum fl_counted_kind)bytes[KEY_KIND];
    ret_client->text = (struct fl_str){key.data + KEY_TEXT, key.len - KEY_TEXT};
    return fl_client_name_fault(ret_client->text) == NULL;
}
