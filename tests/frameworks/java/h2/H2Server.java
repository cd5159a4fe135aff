package h2;

import dev.fencelock.Fence;
import dev.fencelock.FenceException;
import dev.fencelock.LockLost;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import org.h2.tools.Server;

/** For on_h2.py. Prints its port. Then it runs each line, SQL or "claim TOKEN RESOURCE", and prints the first column. */
public class H2Server {
    public static void main(String[] arguments) throws Exception {
        System.setProperty("h2.bindAddress", "127.0.0.1");
        DriverManager.getConnection("jdbc:h2:mem:bare;DB_CLOSE_DELAY=-1").close();
        Connection connection = DriverManager.getConnection("jdbc:h2:mem:payouts;LOCK_TIMEOUT=20");
        System.out.println(Server.createTcpServer("-tcpPort", arguments[0], "-tcpDaemon").start().getPort());
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null;) {
            try {
                System.out.println(line.startsWith("claim ") ? claim(connection, line.split(" ", 3)) : query(connection, line));
            } catch (LockLost error) {
                System.out.println("stale");
            } catch (SQLException | FenceException error) {
                System.out.println(error.toString().replace('\n', ' '));
            }
        }
    }

    static List<Long> claim(Connection connection, String[] words) throws SQLException {
        Fence fence = Fence.of(words[2], Long.parseLong(words[1]));
        if (connection.getAutoCommit())
            fence.run(connection, unused -> {});
        else
            fence.claim(connection);
        return List.of();
    }

    static List<Long> query(Connection connection, String sql) throws SQLException {
        List<Long> column = new ArrayList<>();
        try (var statement = connection.createStatement()) {
            boolean hasRows = statement.execute(sql);
            while (hasRows && statement.getResultSet().next())
                column.add(statement.getResultSet().getLong(1));
        }
        return column;
    }
}
