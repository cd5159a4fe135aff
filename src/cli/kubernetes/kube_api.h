/* Calls the API of Kubernetes from within a pod, as its service account and in its namespace. */
#ifndef FL_CLI_KUBERNETES_KUBE_API_H
#define FL_CLI_KUBERNETES_KUBE_API_H

#include <jansson.h>
#include <openssl/types.h>
#include <stdbool.h>

#define KUBE_CORE      "/api/v1"
#define KUBE_APPS      "/apis/apps/v1"
#define KUBE_DISCOVERY "/apis/discovery.k8s.io/v1"

enum { KUBE_UNAUTHORIZED = 401, KUBE_FORBIDDEN = 403, KUBE_NOT_FOUND = 404, KUBE_NOT_NOW = 429 };

struct kube_api {
    SSL_CTX *tls;
    const char *host, *port;
    char *namespace;
    /* Of the last call. */
    int status;    /* of HTTP; 0: no answer */
    char why[512]; /* if it failed */
};

/* False: `why` says what is missing. Deinit it also then. */
bool kube_api_init(struct kube_api *api);
void kube_api_deinit(struct kube_api *api);

/* Returns the answer, which the caller frees. NULL: the call failed. `body` is taken, and may be
 * NULL; that of PATCH is a merge patch. `resource` is a format such as "pods/%s". */
json_t *kube_call(struct kube_api *api, const char *method, json_t *body, const char *group,
                  const char *resource, ...) __attribute__((format(printf, 5, 6)));
/* Whether the last call lacked a right, even after kube_call() had repeated it for a while. */
bool kube_is_denied(const struct kube_api *api);
/* Frees the answer of a call, and returns whether there was one. */
bool kube_succeeded(json_t *answer);

/* A part of an object, by a path such as "spec/containers/0/image". NULL: the object is NULL, or
 * has no such part. */
json_t *kube_get(const json_t *object, const char *path);
/* The string at such a path. Empty: the part is missing, or is no string. */
const char *kube_text(const json_t *object, const char *path);
/* The item of a list whose `key` has this value. NULL: none. */
const json_t *kube_find(const json_t *list, const char *key, const char *value);
/* The bytes of a quantity such as "2Gi", rounded up. Negative: it is invalid. The result is exact,
 * because Kubernetes stores a size in another unit: "2.8Gi" becomes "3006477107200m". */
int64_t kube_bytes(const char *quantity);

#endif
