/* Calls the Kubernetes API from inside a pod, using the pod's service account and namespace. */
#ifndef FL_CLI_KUBERNETES_KUBE_API_H
#define FL_CLI_KUBERNETES_KUBE_API_H

#include <jansson.h>
#include <openssl/types.h>

#define KUBE_CORE      "/api/v1"
#define KUBE_APPS      "/apis/apps/v1"
#define KUBE_DISCOVERY "/apis/discovery.k8s.io/v1"

enum {
    KUBE_UNAUTHORIZED = 401,
    KUBE_FORBIDDEN = 403,
    KUBE_NOT_FOUND = 404,
    KUBE_CONFLICT = 409,
    KUBE_NOT_NOW = 429
};

struct kube_api {
    SSL_CTX *tls;
    const char *host, *port;
    char *namespace;
    /* The outcome of the last call. */
    int status;    /* The HTTP status, or 0 if there was no answer. */
    char why[512]; /* The error message, if the call failed. */
};

/* Prepares `api` from the pod's environment and service account. Returns false if something is
 * missing, with the reason in `api->why`. Call kube_api_deinit() in either case. */
bool kube_api_init(struct kube_api *api);
void kube_api_deinit(struct kube_api *api);

/* Makes one call to the Kubernetes API. Returns the answer, which the caller frees, or NULL if the
 * call failed. The function takes ownership of `body`, which may be NULL. For PATCH, the body is a
 * JSON merge patch. `resource` is a printf format such as "pods/%s". */
json_t *kube_call(struct kube_api *api, const char *method, json_t *body, const char *group,
                  const char *resource, ...) __attribute__((format(printf, 5, 6)));
/* Returns whether the last call was denied for lack of permission. kube_call() has then already
 * retried it for a while. */
bool kube_is_denied(const struct kube_api *api);
/* Frees the answer of a call, and returns whether there was one. */
bool kube_succeeded(json_t *answer);

/* Returns the part of a JSON object at a path such as "spec/containers/0/image". Returns NULL if
 * `object` is NULL or has no such part. */
json_t *kube_get(const json_t *object, const char *path);
/* Returns the string at `path` in a JSON object, like kube_get(). Returns "" if that part is
 * missing or is not a string. */
const char *kube_text(const json_t *object, const char *path);
/* Returns the first item of a JSON array whose field `key` is the string `value`, or NULL if there
 * is none. */
const json_t *kube_find(const json_t *list, const char *key, const char *value);
/* Converts a Kubernetes quantity such as "2Gi" to bytes, rounding up. Returns a negative number if
 * the quantity is invalid. The arithmetic must be exact, because Kubernetes may store a size in
 * another unit: "2.8Gi" becomes "3006477107200m". */
int64_t kube_bytes(const char *quantity);

#endif
