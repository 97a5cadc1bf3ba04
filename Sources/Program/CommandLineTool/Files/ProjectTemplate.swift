import ArgumentParser

/// The files of a new project in one language.
enum ProjectTemplate: String, CaseIterable, ExpressibleByArgument {
    case fluentai
    case sql

    private var job: String { self == .sql ? "clicks.sql" : "clicks.fl" }

    var files: [(name: String, text: String)] {
        let commands = self.nextCommands.map { (self == .sql ? "--   " : ";   ") + $0 + "\n" }.joined()
        let comment = (self == .sql ? "--" : ";") + " This stream counts the clicks on each page per minute.\n"
        return [
            (self.job, comment + commands + "\n" + (self == .sql ? Self.statements : Self.program)),
            ("clicks.test", self.test), ("input/clicks.jsonl", self.clicks.joined(separator: "\n")),
        ]
    }

    var nextCommands: [String] {
        let commands = [
            ("weir test", "runs clicks.test"),
            ("weir run \(self.job) --until-idle 1s --drain", "reads input/ and writes output/"),
            ("weir node --data node", "starts a node; use a second terminal"),
            ("weir submit \(self.job) --overwrite", "deploys the stream to that node"),
        ]
        return commands.map { $0 + String(repeating: " ", count: 46 - $0.count) + "# " + $1 }
    }

    private var clicks: [String] {
        [(1, "/home"), (20, "/pricing"), (45, "/home"), (70, "/home")].map { (second: Int, page: String) in
            let text = "\"2026-01-01 00:0\(second / 60):\(second % 60 / 10)\(second % 10)\""
            return
                "{\"ts\": \(self == .sql ? text : String(1_767_225_600_000 + 1_000 * second)), \"page\": \"\(page)\"}"
        }
    }

    private func result(_ page: String, _ count: Int, minute: Int) -> String {
        let start = 1_767_225_600_000 + 60_000 * minute
        let time = self == .sql ? "\"minute\": \"2026-01-01T00:0\(minute):00\"" : "\"window-start\": \(start)"
        return "{\"page\": \"\(page)\", \"clicks\": \(count), \(time)}"
    }

    private var test: String {
        let (source, sink) = self == .sql ? ("clicks", "pages") : ("input/*.jsonl", "output ignoring window-end")
        return """
            # These are the tests of \(self.job). Each record is indented by two spaces.

            test counts the clicks on each page per minute
            input \(source)
              \(self.clicks.joined(separator: "\n  "))
            # The last click has closed the first window.
            expect \(sink)
              \(self.result("/home", 2, minute: 0))
              \(self.result("/pricing", 1, minute: 0))
            advance watermark to 2026-01-01T00:02:00Z
            expect \(sink)
              \(self.result("/home", 1, minute: 1))
            """
    }

    private static let program = """
        (define-stream-processor clicks
          ; To use Kafka, write (kafka-topic "clicks") and (kafka-topic "pages" :exactly-once true).
          :source (distributed-files "input/*.jsonl" :follow true)
          :sink (distributed-path "output" :format 'json)
          :time :ts
          (window (tumbling-window "1 min")
            (group-by :page
              (aggregate :clicks (count)))))
        """

    private static let statements = """
        -- To use Kafka, write WITH (connector = 'kafka', brokers = 'localhost:9092', topic = 'clicks').
        CREATE TABLE clicks (ts TIMESTAMP, page TEXT, WATERMARK FOR ts AS ts - INTERVAL '2 s')
        WITH (path = 'input/*.jsonl', follow = true);

        CREATE TABLE pages (minute TIMESTAMP, page TEXT, clicks BIGINT)
        WITH (path = 'output', format = 'json');

        INSERT INTO pages
        SELECT window_start, page, count(*)
        FROM tumble(clicks, ts, INTERVAL '1 min')
        GROUP BY window_start, window_end, page;
        """
}
