package locked;

import dev.fencelock.Fence;
import dev.fencelock.spring.Locked;
import java.lang.reflect.Method;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;
import org.springframework.resilience.retry.MethodRetryPredicate;
import org.springframework.transaction.annotation.Transactional;

/** With the retries of Spring Framework 7. */
@EnableResilientMethods
class RetriedBank {
    static class AfterLoss implements MethodRetryPredicate {
        @Override
        public boolean shouldRetry(Method method, Throwable error) {
            return Fence.isRetryable(error);
        }
    }

    @Autowired private Ledger ledger;

    @Retryable(predicate = AfterLoss.class)
    @Locked(name = "account/{id}", waitFor = "2m")
    @Transactional
    public void debit(long id) {
        ledger.add(id, -1);
    }
}
