/* A sleeping thread lends its event loop to a thread that waits for an answer. The borrower writes
 * its request and reads the answer itself, which saves two wake-ups.
 *
 * One mutex owns the loop, and each of the two threads holds it only while it is awake. The lender
 * takes the loop back for each timer, and at the latest after FL_LOAN_MS. So a borrower that stalls
 * in its sleep delays nothing for longer. While it is awake, it runs no signal handler, and is
 * scheduled as the lender is.
 *
 * Only with Linux and glibc. Elsewhere nobody can borrow. */
#ifndef FL_NET_LOAN_H
#define FL_NET_LOAN_H

#include <semaphore.h>

#include "net/loop.h"

#define FL_LOAN_MS 10

struct fl_loan;

/* On the thread that starts the lender. NULL: out of memory. */
struct fl_loan *fl_loan_new(struct fl_loop *loop);
/* After the last borrower has returned, which can be after fl_loop_free(). */
void fl_loan_free(struct fl_loan *loan);

/* For the lender, instead of fl_loop_run(). It costs nothing until somebody tries to borrow. */
void fl_loan_run(struct fl_loan *loan);

/* True: this thread has the loop. It now sends its wake, and calls fl_loan_return().
 * False: the loop is busy or has ended, this is the first try, or this thread does not suit.
 * Disable pthread_cancel() before. */
bool fl_loan_borrow(struct fl_loan *loan);
/* First runs the loop until `answered` is posted, a signal arrives, or the lender needs it. Does
 * not decrement the semaphore. */
void fl_loan_return(struct fl_loan *loan, sem_t *answered);

#endif
