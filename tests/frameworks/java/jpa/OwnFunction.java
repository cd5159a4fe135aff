package jpa;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertThrows;

import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.FenceStore;
import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceException;
import java.util.function.Consumer;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.junit.Test;

/** JPA cannot commit after a failed statement, so a claim must not continue after the error of an older MySQL kit. */
public class OwnFunction {
    final SessionFactory factory =
        new Configuration().setProperty("hibernate.connection.url", System.getProperty("database")).buildSessionFactory();

    @Test
    public void onlySeveralNamesNeedTheCurrentKit() {
        Fence one = Fence.of("a", 1), several = one.and(Fence.of("b", 1));
        assertEquals(1, paymentsAfter(entities -> claim(entities, several)));
        assertEquals(2, paymentsAfter(entities -> execute(entities, "DROP PROCEDURE fencelock_claim_all")));
        assertEquals(3, paymentsAfter(entities -> claim(entities, one)));
        var refusal = assertThrows(FenceException.class, () -> paymentsAfter(entities -> claim(entities, several)));
        assertEquals("NO_KIT", refusal.reason());
        assertEquals("the control must lose its payment silently", 3, paymentsAfter(entities ->
            assertThrows(PersistenceException.class, () -> execute(entities, "CALL fencelock_claim_all('', NULL, 'join')"))));
    }

    int paymentsAfter(Consumer<EntityManager> start) {
        try (EntityManager entities = factory.createEntityManager()) {
            entities.getTransaction().begin();
            start.accept(entities);
            execute(entities, "INSERT INTO payment VALUES (1)");
            entities.getTransaction().commit();
            return entities.createNativeQuery("SELECT amount FROM payment").getResultList().size();
        }
    }

    static void claim(EntityManager entities, Fence fence) {
        fence.claim(sql -> execute(entities, sql), FenceStore.MYSQL);
    }

    static void execute(EntityManager entities, String sql) {
        entities.createNativeQuery(sql).executeUpdate();
    }
}
