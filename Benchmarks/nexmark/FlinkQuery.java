import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/**
 * Runs the statements of a file in Flink, with the settings of config.yaml in the working directory.
 *
 * <p>It prints the processor time after the last job was submitted, which excludes the JVM's start and the planning.
 */
public class FlinkQuery {
    private static long processorNanoseconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }

    public static void main(String[] arguments) throws Exception {
        TableEnvironment tables = TableEnvironment.create(GlobalConfiguration.loadConfiguration("."));
        long start = 0;
        for (String statement : Files.readString(Path.of(arguments[0])).split(";\n")) {
            TableResult result = tables.executeSql(statement);
            start = processorNanoseconds();
            result.await();
        }
        System.out.println("job nanoseconds: " + (processorNanoseconds() - start));
        System.exit(0);
    }
}
