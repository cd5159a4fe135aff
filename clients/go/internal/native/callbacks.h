/* Declares the functions that callbacks.go exports to C. Their parameters lack `const`, which cgo
 * cannot express. */
#ifndef FENCELOCK_GO_CALLBACKS_H
#define FENCELOCK_GO_CALLBACKS_H

#include <fencelock/admin.h>
#include <fencelock/bindings.h>

void fencelockDone(void *key, int code, void *result, struct fl_error_info *error);
void fencelockState(void *key, int state, struct fl_error_info *error);
void fencelockAcquired(void *key, int code, struct fl_lock *lock, struct fl_error_info *error);
void fencelockReleased(void *key, struct fl_lock *lock, int code, struct fl_error_info *error);
void fencelockWaitError(uintptr_t id, struct fl_error_info *error);
void fencelockLost(uintptr_t id, struct fl_lock *lock, int cause, char *by, char *reason);
void fencelockWaiter(uintptr_t id, struct fl_lock *lock);
void fencelockEvent(void *key, struct fl_watch_event *event);

#endif
