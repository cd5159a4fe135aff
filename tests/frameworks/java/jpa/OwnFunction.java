package jpa;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dev.fencelock.Fence;
import dev.fencelock.FenceStore;
import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceException;
import java.util.function.Consumer;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.Test;

/** JPA cannot commit after a failed statement, so a claim that succeeds must not send one that fails. */
public class OwnFunction {
    final SessionFactory factory =
        new Configuration().setProperty("hibernate.connection.url", System.getProperty("database")).buildSessionFactory();

    @Test
    public void oneNameAndSeveralAreCommitted() {
        Fence one = Fence.of("a", 1), several = one.and(Fence.of("b", 1));
        assertEquals(1, paymentsAfter(entities -> claim(entities, one)));
        assertEquals(2, paymentsAfter(entities -> claim(entities, several)));
        assertEquals(2, paymentsAfter(entities ->
            assertThrows(PersistenceException.class, () -> execute(entities, "CALL no_such_procedure()"))),
            "the control must lose its payment silently");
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
