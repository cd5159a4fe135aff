/* slow_sync: runs a program whose disk is slow. It needs no root, but Linux 5.19.
 *
 *     slow_sync LEAST_US MOST_US STALL_US STALL_EVERY BYTES_PER_S PROGRAM [ARGUMENT]...
 *
 * Each fsync() and fdatasync() first sleeps from LEAST_US to MOST_US, at random. One in STALL_EVERY
 * (0: none) sleeps for STALL_US instead. The program keeps this process ID, and a child ends the
 * sleeps. A seccomp filter catches the calls: LD_PRELOAD would miss Go and static programs.
 *
 * Unless BYTES_PER_S is 0, the disk is also a volume with that bandwidth (volume.h). A sync or a
 * sync_file_range() then waits for the bytes of pwrite(), the call with which a node writes its
 * data. And fallocate() only sets the size of its file: a real file system just reserves blocks,
 * while tmpfs would allocate every page at once, on the processors that all servers share. */
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sysexits.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash.h"
#include "volume.h"

/* Linux 6.6 can wake the program on the processor that its sleeper leaves. */
#ifndef SECCOMP_IOCTL_NOTIF_SET_FLAGS
#define SECCOMP_IOCTL_NOTIF_SET_FLAGS      SECCOMP_IOW(4, __u64)
#define SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP 1UL
#endif

/* This many syncs can sleep at once, such as those of a log and of a snapshot. */
#define SLEEPERS 4
/* The time of a sync includes a write of this size. Catching every append to a log would add two
 * context switches that a real disk does not have. */
#define FREE_WRITE_BYTES 8192
/* The lower half of the third argument of pwrite(). */
#define WRITE_SIZE_OFFSET                                                                          \
    (offsetof(struct seccomp_data, args[2]) + (__BYTE_ORDER__ == __ORDER_BIG_ENDIAN__ ? 4 : 0))

static struct {
    uint64_t least_us, most_us, stall_us, stall_every;
    int syncs; /* the listener of the filter */
    struct volume volume;
} disk;
static pthread_mutex_t volume_mutex = PTHREAD_MUTEX_INITIALIZER;

/* The kernel would wake all threads that wait for a sync, so only one waits. */
static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;

static void require(bool is_done, const char *what)
{
    if (is_done)
        return;
    perror(what);
    _exit(EXIT_FAILURE);
}

static int catch_syncs(void)
{
    const unsigned on_volume =
        disk.volume.bytes_per_s != 0 ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ALLOW;
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fallocate, 4, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_sync_file_range, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwrite64, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, WRITE_SIZE_OFFSET),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, FREE_WRITE_BYTES, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, on_volume),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    /* As on a real disk, a signal does not interrupt a sync. */
    const unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER |
                           SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    int syncs;

    require(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "slow_sync: prctl");
    syncs = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
    require(syncs >= 0, "slow_sync: cannot install a seccomp filter (it needs Linux 5.19)");
    (void)ioctl(syncs, SECCOMP_IOCTL_NOTIF_SET_FLAGS, SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP);
    return syncs;
}

/* The kernel numbers the calls of each filter from a random start. */
static uint64_t sleep_us_of(uint64_t call)
{
    uint64_t chance = fl_hash_mix64(call);

    if (disk.stall_every != 0 && fl_hash_mix64(chance) % disk.stall_every == 0)
        return disk.stall_us;
    return disk.least_us + chance % (disk.most_us - disk.least_us + 1);
}

/* What happens to a call that the filter has caught. */
struct verdict {
    uint64_t call, sleep_us;
    uint64_t flush_inode; /* its flush starts after the sleep; 0: none */
    bool is_done;         /* the kernel does not run the call */
};

static uint64_t us_until(uint64_t at_us, uint64_t now_us)
{
    return at_us > now_us ? at_us - now_us : 0;
}

/* False: the kernel must run this fallocate(), or refuse it. */
static bool extend_file(const struct seccomp_data *call, const char *path, off_t size)
{
    off_t offset = (off_t)call->args[2], len = (off_t)call->args[3];

    if (call->args[1] != 0 || offset < 0 || len <= 0 || len > INT64_MAX - offset)
        return false;
    return offset + len <= size || truncate(path, offset + len) == 0;
}

/* Any range counts as the whole file. */
static void plan_writeback(uint64_t inode, uint64_t flags, uint64_t now_us, struct verdict *verdict)
{
    if ((flags & SYNC_FILE_RANGE_WRITE) != 0 && (flags & SYNC_FILE_RANGE_WAIT_AFTER) != 0)
        volume_flush(&disk.volume, inode, now_us);
    else if ((flags & SYNC_FILE_RANGE_WRITE) != 0)
        verdict->flush_inode = inode;
    if ((flags & (SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER)) != 0)
        verdict->sleep_us = us_until(volume_flushed_us(&disk.volume, inode), now_us);
}

static void plan_on_volume(const struct seccomp_notif *call, struct verdict *verdict)
{
    uint64_t now_us = fl_monotonic_us();
    struct stat file;
    char path[64];

    snprintf(path, sizeof path, "/proc/%u/fd/%d", call->pid, (int)call->data.args[0]);
    if (stat(path, &file) != 0)
        return; /* the caller has ended, or the kernel will refuse its descriptor */
    pthread_mutex_lock(&volume_mutex);
    if (call->data.nr == SYS_fallocate)
        verdict->is_done = extend_file(&call->data, path, file.st_size);
    else if (call->data.nr == SYS_pwrite64)
        volume_write(&disk.volume, file.st_ino, call->data.args[2], now_us);
    else if (call->data.nr == SYS_sync_file_range)
        plan_writeback(file.st_ino, call->data.args[3], now_us, verdict);
    else
        verdict->sleep_us += volume_flush(&disk.volume, file.st_ino, now_us) - now_us;
    pthread_mutex_unlock(&volume_mutex);
}

static struct verdict receive_call(void)
{
    struct seccomp_notif call = {0};
    struct verdict verdict;

    /* ENOENT: the caller has ended. */
    while (ioctl(disk.syncs, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0)
        require(errno == EINTR || errno == ENOENT, "slow_sync: cannot receive a sync");
    verdict = (struct verdict){.call = call.id};
    if (call.data.nr == SYS_fsync || call.data.nr == SYS_fdatasync)
        verdict.sleep_us = sleep_us_of(call.id);
    if (disk.volume.bytes_per_s != 0)
        plan_on_volume(&call, &verdict);
    return verdict;
}

static void answer_call(const struct verdict *verdict)
{
    struct seccomp_notif_resp answer = {
        .id = verdict->call, .flags = verdict->is_done ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE};

    if (verdict->flush_inode != 0) {
        pthread_mutex_lock(&volume_mutex);
        volume_flush(&disk.volume, verdict->flush_inode, fl_monotonic_us());
        pthread_mutex_unlock(&volume_mutex);
    }
    (void)ioctl(disk.syncs, SECCOMP_IOCTL_NOTIF_SEND, &answer);
}

static void *delay_syncs(void *unused)
{
    for (;;) {
        struct verdict verdict;

        pthread_mutex_lock(&turn);
        for (verdict = receive_call(); verdict.sleep_us == 0; verdict = receive_call())
            answer_call(&verdict);
        pthread_mutex_unlock(&turn);
        usleep((useconds_t)verdict.sleep_us);
        answer_call(&verdict);
    }
    return unused;
}

static void serve(pid_t program)
{
    pthread_t sleeper;

    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != program)
        _exit(EXIT_SUCCESS);
    prctl(PR_SET_TIMERSLACK, 1);
    signal(SIGINT, SIG_IGN); /* the program may still sync while it stops */
    close(STDOUT_FILENO);    /* its reader must notice the end of the program */
    for (int i = 1; i < SLEEPERS; i++)
        require(pthread_create(&sleeper, NULL, delay_syncs, NULL) == 0, "slow_sync: no thread");
    delay_syncs(NULL);
}

static bool read_arguments(int argc, char **argv)
{
    if (argc < 7)
        return false;
    disk.least_us = strtoull(argv[1], NULL, 10);
    disk.most_us = strtoull(argv[2], NULL, 10);
    disk.stall_us = strtoull(argv[3], NULL, 10);
    disk.stall_every = strtoull(argv[4], NULL, 10);
    disk.volume.bytes_per_s = strtoull(argv[5], NULL, 10);
    return disk.least_us <= disk.most_us;
}

int main(int argc, char **argv)
{
    pid_t program = getpid(), child;

    if (!read_arguments(argc, argv)) {
        fputs("usage: slow_sync LEAST_US MOST_US STALL_US STALL_EVERY BYTES_PER_S PROGRAM "
              "[ARGUMENT]...\n",
              stderr);
        return EX_USAGE;
    }
    disk.syncs = catch_syncs();
    child = fork();
    require(child >= 0, "slow_sync: cannot start a process");
    if (child == 0)
        serve(program);
    execvp(argv[6], argv + 6);
    perror(argv[6]);
    return EX_UNAVAILABLE;
}
