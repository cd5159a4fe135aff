<?php
// Pays the invoices whose numbers it reads, under one lock: seq 3 | php pay.php pay.db
declare(strict_types=1);

const NAME = 'payout/batch';
const STEP_MS = 1000; // the longest that one payment takes

$fl = FFI::cdef(<<<'C'
    struct options { uint32_t mode, limit, wait_ms, max_hold_ms; uint64_t rest[10]; };
    struct error { int code; uint32_t retry_ms; char names[96]; char message[384]; uint64_t rest[34]; };
    int fl_client_new(const char *endpoints, void *options, struct client **, struct error *);
    int fl_acquire(struct client *, const char *name, struct options *, struct lock **, struct error *);
    uint64_t fl_lock_token(struct lock *);
    bool fl_lock_valid(struct lock *, uint32_t ms);
    int fl_release(struct lock *, struct error *);
    void fl_lock_free(struct lock *);
    void fl_client_free(struct client *);
    C, 'libfencelock.so.1');
[$client, $lock] = [$fl->new('struct client *'), $fl->new('struct lock *')];
[$options, $error] = [$fl->new('struct options'), $fl->new('struct error')];
$check = fn (int $code) => $code === 0 || throw new RuntimeException(FFI::string($error->message));
$db = new PDO("sqlite:$argv[1]");
$free = function () use ($fl, &$db, &$client, &$lock) {
    [$oldClient, $oldLock] = [$client, $lock];
    $db = $client = $lock = null; // rolls back after a failure. A second call frees nothing
    $fl->fl_lock_free($oldLock);
    $fl->fl_client_free($oldClient);
};
global $unfreedLocks; // for the shutdown function, because exit and fatal errors skip `finally`
if ($unfreedLocks === null) { // register it once, or a job worker would keep one for each job
    $unfreedLocks = [];
    register_shutdown_function(function () use (&$unfreedLocks) {
        foreach ($unfreedLocks as $free) $free();
    });
}
$unfreedLocks[spl_object_id($free)] = $free;
$status = 0;

try {
    $options->wait_ms = 30000;
    $check($fl->fl_client_new(null, null, FFI::addr($client), FFI::addr($error)));
    $check($fl->fl_acquire($client, NAME, FFI::addr($options), FFI::addr($lock), FFI::addr($error)));
    $token = $fl->fl_lock_token($lock);
    while (($line = fgets(STDIN)) !== false) {
        $invoice = filter_var($line, FILTER_VALIDATE_INT, FILTER_NULL_ON_FAILURE)
            ?? throw new RuntimeException('an invoice must be a number');
        $fl->fl_lock_valid($lock, STEP_MS) || throw new RuntimeException('the lock is lost');
        echo "paying $invoice with token $token\n";
        $db->exec('BEGIN IMMEDIATE');
        $db->prepare('INSERT INTO fencelock_claim VALUES (?, ?)')->execute([NAME, $token]);
        $db->prepare('INSERT OR IGNORE INTO paid VALUES (?)')->execute([$invoice]);
        $db->exec('COMMIT');
    }
    $check($fl->fl_release($lock, FFI::addr($error)));
} catch (RuntimeException $failure) {
    fwrite(STDERR, $failure->getMessage() . "\n");
    $status = 1;
} finally {
    $free();
    unset($unfreedLocks[spl_object_id($free)]);
}
exit($status);
