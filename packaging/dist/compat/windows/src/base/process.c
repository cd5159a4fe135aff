/* Windows has no signals, thread cancellation or fork(), and its sockets are not descriptors. */
#ifdef _WIN32
#include "base/process.h"

#include <openssl/crypto.h>
#include <process.h>
#include <stdatomic.h>
#include <windows.h>

#include "base/error.h"

/* Callbacks run interpreters and virtual machines. Windows usually gives them 1 MiB. */
#define STACK_BYTES (4u << 20)

struct start {
    void *(*run)(void *);
    void *arg;
};

static atomic_uint generation;
static atomic_bool is_exiting;

BOOL WINAPI DllMain(HINSTANCE module, DWORD event, void *reserved);

BOOL WINAPI DllMain(HINSTANCE module, DWORD event, void *reserved)
{
    const DWORD pin = GET_MODULE_HANDLE_EX_FLAG_PIN | GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS;

    (void)reserved;
    /* The library is never unloaded: its threads may hang in DNS lookups or file reads. */
    if (event == DLL_PROCESS_ATTACH)
        return GetModuleHandleExW(pin, (LPCWSTR)&generation, &module);
    /* A static OpenSSL does not notice the end of a thread, and would leak its state. */
    if (event == DLL_THREAD_DETACH)
        OPENSSL_thread_stop();
    return TRUE;
}

static unsigned WINAPI run_thread(void *arg)
{
    struct start start = *(struct start *)arg;

    free(arg);
    start.run(start.arg);
    return 0;
}

int fl_thread_start(pthread_t *ret_thread, void *(*run)(void *), void *arg)
{
    /* Suspended until `ret_thread` is set, which the thread may read. */
    const unsigned flags = CREATE_SUSPENDED | STACK_SIZE_PARAM_IS_A_RESERVATION;
    struct start *start = malloc(sizeof *start);

    if (start == NULL)
        return FL_E_NOMEM;
    *start = (struct start){run, arg};
    ret_thread->handle =
        (HANDLE)_beginthreadex(NULL, STACK_BYTES, run_thread, start, flags, &ret_thread->id);
    if (ret_thread->handle == NULL) {
        free(start);
        return FL_E_NOMEM;
    }
    ResumeThread(ret_thread->handle);
    return FL_OK;
}

/* Windows only reserves a stack, so a smaller one would save no memory. */
int fl_thread_start_small(pthread_t *ret_thread, void *(*run)(void *), void *arg)
{
    return fl_thread_start(ret_thread, run, arg);
}

int fl_cancel_disable(void)
{
    return 0;
}

void fl_cancel_restore(const int *state)
{
    (void)state;
}

unsigned fl_process_generation(void)
{
    return atomic_load_explicit(&generation, memory_order_relaxed);
}

void fl_process_begin_exit(void)
{
    atomic_store(&is_exiting, true);
    atomic_fetch_add(&generation, 1);
}

bool fl_process_is_exiting(void)
{
    return atomic_load(&is_exiting);
}

void fl_open_standard_descriptors(void)
{
}
#endif
