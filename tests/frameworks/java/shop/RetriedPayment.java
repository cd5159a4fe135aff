package shop;

import dev.fencelock.Fence;
import dev.fencelock.spring.SpringFence;
import java.time.Duration;
import org.springframework.core.retry.RetryException;
import org.springframework.core.retry.RetryPolicy;
import org.springframework.core.retry.RetryTemplate;

/** A payment with the retry of Spring Framework 7 in place of the loop. */
class RetriedPayment extends Payment {
    RetriedPayment(String invoiceId) {
        super("SpringDataJpa", invoiceId, "page");
    }

    @Override
    void payWithSpring() throws RetryException {
        // RECIPE retry template
    }

    Void pay(String invoiceId) throws InterruptedException {
        // RECIPE spring attempt
        return null;
    }
}
