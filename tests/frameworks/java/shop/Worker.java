package shop;

import java.util.Objects;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.springframework.jdbc.core.JdbcTemplate;

/** The worker of payments.py. The line "use LIBRARY" chooses the library for the next payments. */
public class Worker {
    static final ExecutorService threads = Executors.newCachedThreadPool();

    public static void main(String[] none) throws ReflectiveOperationException {
        var jdbc = Shop.bean(JdbcTemplate.class);
        Callable<Object> query = () -> jdbc.queryForList("SELECT pg_sleep(0.02)");
        System.out.println("ready");
        String library = null;
        for (var input = new Scanner(System.in); input.hasNextLine();) {
            String[] words = input.nextLine().split(" ");
            switch (words[0]) {
                case "use" -> library = words[1];
                case "busy" -> answer(words[1], () -> threads.invokeAll(Stream.generate(() -> query).limit(20).toList()));
                case "transfer", "bill" -> answer(words[1], new Transfer(library, words[1], words[2], words[0].equals("bill")));
                default -> answer(words[1], payment(library, words[1], words[2]));
            }
        }
        System.exit(0);
    }

    static Payment payment(String library, String invoiceId, String mode) throws ReflectiveOperationException {
        if (library.equals("RetryTemplate") && mode.equals("page"))
            return new RetriedPayment(invoiceId);
        return new Payment(library, invoiceId, mode);
    }

    static void answer(String key, Callable<?> work) {
        threads.execute(() -> {
            try {
                work.call();
                System.out.println(key + " ok");
            } catch (Throwable error) {
                var causes = Stream.iterate(error, Objects::nonNull, Throwable::getCause).toList();
                System.out.println(key + " error " + causes.toString().replace('\n', ' '));
            }
        });
    }
}
