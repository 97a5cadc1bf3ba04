import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Runs a query for each input byte, and prints its rows as JSON, or null if the connection is lost. chaos-views uses it. */
public class ViewReader {
    public static void main(String[] arguments) throws Exception {
        while (System.in.read() >= 0) {
            try (Connection connection = DriverManager.getConnection(arguments[0]);
                    PreparedStatement statement = connection.prepareStatement(arguments[1])) {
                do {
                    List<List<Long>> rows = new ArrayList<>();
                    for (ResultSet result = statement.executeQuery(); result.next(); ) {
                        rows.add(List.of(result.getLong(1), result.getLong(2), result.getLong(3), result.getLong(4)));
                    }
                    System.out.println(rows);
                } while (System.in.read() >= 0);
            } catch (SQLException error) {
                if (!error.getSQLState().startsWith("08") && !error.getMessage().startsWith("FATAL")) throw error;
                System.out.println("null");
            }
        }
    }
}
