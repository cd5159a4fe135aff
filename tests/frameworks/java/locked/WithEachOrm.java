package locked;

import static org.junit.jupiter.api.Assertions.assertNull;

import dev.fencelock.Client;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

@ParameterizedClass
@ValueSource(strings = {"jpa", "mybatis"})
public abstract class WithEachOrm {
    @Parameter public String orm;

    ApplicationContext spring;
    Bank bank;
    Client client;
    TransactionTemplate transactions;

    @BeforeEach
    public void start() {
        spring = Application.with(orm);
        bank = spring.getBean(Bank.class);
        client = spring.getBean(Client.class);
        transactions = new TransactionTemplate(spring.getBean(PlatformTransactionManager.class));
        Store.reset();
    }

    @AfterEach
    public void theInterferenceHasHappened() {
        assertNull(Ledger.beforeBegin.getAndSet(null));
        assertNull(Ledger.afterRead.getAndSet(null));
    }
}
