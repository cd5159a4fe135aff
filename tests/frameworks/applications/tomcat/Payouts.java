import dev.fencelock.*;
import jakarta.servlet.annotation.WebServlet;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.time.Duration;

/** A web application that uses each kind of callback, on the server's threads. ../../java/redeploying.py deploys it. */
@WebServlet("/pay")
public class Payouts extends HttpServlet {
    static final Duration WAIT = Duration.ofMinutes(1);

    private Client client;

    @Override
    public void init() {
        client = new Client(new ClientOptions().timeout(WAIT).onState((_, _) -> { }));
    }

    @Override
    protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
        try (var watch = client.watch("invoice"); var _ = client.election("leader", new ElectionOptions())) {
            watch.take();
            client.acquireAsync("invoice", WAIT, new LockOptions().lease(WAIT)).get().closeAsync().get();
            var reentrant = client.reentrantLock("invoice");
            reentrant.lock();
            reentrant.unlock();
            Lock lost = client.acquire("lost", WAIT, new LockOptions().onLoss(_ -> { }));
            client.forceRelease("lost", lost.token(), "a test");
            lost.whenLost().get();
            try {
                lost.close();
            } catch (LockLost expected) {
                long token = client.acquire("invoice", WAIT).callAndClose(Lock::token);
                response.getWriter().print(token);
            }
        } catch (Exception e) {
            throw new IOException(e);
        }
    }

    @Override
    public void destroy() {
        client.close();
    }
}
