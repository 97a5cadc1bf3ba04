import ConnectorKit
import CoreTypes
import Environment
import JobExecution
import JobsCore
import Platform
import Testing
import WorkerService

@Suite struct TimeWindowTests {
    private static let tables = """
        CREATE TABLE t (k INT, v INT, ts TIMESTAMP);
        INSERT INTO t VALUES (1, 5, epoch_ms(-1000)), (1, 3, epoch_ms(0)), (1, 4, epoch_ms(0)), (2, 9, epoch_ms(1500)),
          (1, 2, epoch_ms(2000)), (1, 1, epoch_ms(3999))
        """

    private static let bounds = "epoch_ms(window_start), epoch_ms(window_end)"

    private static let cases: [(String, String)] = [
        ("SELECT \(bounds), sum(v) FROM tumble(t, ts, '2 s') GROUP BY ALL", "-2000|0|5| 0|2000|16| 2000|4000|3|"),
        ("SELECT \(bounds) FROM tumble(t, ts, '2 s', '-500 ms') WHERE k = 2", "1500|3500|"),
        ("SELECT epoch_ms(window_time) FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), '2 s')) WHERE v = 9", "1999|"),
        ("SELECT v, \(bounds) FROM hop(t, ts, '2 s', '3 s') WHERE v < 3", "1|2000|5000| 2|0|3000| 2|2000|5000|"),
        (
            "SELECT k, \(bounds), count(*) FROM session(t PARTITION BY k, ts, '2 s') GROUP BY ALL",
            "1|-1000|2000|3| 1|2000|5999|2| 2|1500|3500|1|"
        ),
        ("SELECT \(bounds), count(*) FROM session(t, ts, '2 s') WHERE k = 1 GROUP BY ALL", "-1000|5999|5|"),
        (
            "SELECT epoch_ms(SESSION_END(ts, '2 s')), count(*) FROM t WHERE k = 1 GROUP BY SESSION(ts, '2 s')",
            "2000|3| 5999|2|"
        ),
        ("SELECT k, (SELECT count(*) FROM hop(t, ts, '1 s', '2 s') u WHERE u.k = t.k) FROM t WHERE v > 7", "2|2|"),
        ("SELECT k, v FROM t QUALIFY row_number() OVER (PARTITION BY k ORDER BY v > 0) = 1", "1|1| 2|9|"),
        ("SELECT v FROM t ORDER BY k LIMIT 2 OFFSET 1", "2| 3|"),
        ("SELECT v FROM t LIMIT 1", "1|"),
        ("SELECT date_format(ts, 'yyyy-MM-dd''T''H:mm:ss.SSS EEE') FROM t WHERE v = 9", "1970-01-01T0:00:01.500 Thu|"),
        ("SELECT split_index('a//b', '/', 1), split_index('a//b', '/', 2), split_index('a', '/', 1)", "|b|NULL|"),
        (
            "SELECT epoch_ms(to_timestamp_ltz(v, 0)), epoch_ms(TIMESTAMPADD(MINUTE, v, ts)) FROM t WHERE v = 2",
            "2000|122000|"
        ),
        (
            "SELECT TIMESTAMPDIFF(MONTH, DATE '2024-01-31', DATE '2024-03-30'), TIMESTAMPDIFF(SECOND, ts, epoch_ms(0)) "
                + "FROM t WHERE v = 9",
            "1|-1|"
        ),
        ("SELECT FROM_UNIXTIME(61), FROM_UNIXTIME(0, 'yyyy')", "1970-01-01 00:01:01|1970|"),
        (
            "SELECT UNIX_TIMESTAMP('1970-01-01 00:01:01.9'), epoch_ms(FLOOR(ts TO SECOND)) FROM t WHERE v = 9",
            "61|1000|"
        ),
        ("SELECT JSON_OBJECT('a' VALUE 1, 'b' VALUE 'x')", #"{"a":1,"b":"x"}|"#),
    ]

    @Test func `a batch query computes time windows, breaks ties and has the functions of Flink`() throws {
        let (catalog, scratch) = (
            try RecordedQuery.catalog(Self.tables), try LocalScratchSpace().makeDirectory(in: "/tmp")
        )
        let variants: [GeneratedQueryTests.Variant] = [
            .init(optimises: false, breaksTies: true), .init(parallelism: 3, estimateScale: 1e7, breaksTies: true),
        ]
        for (text, expected) in Self.cases {
            for variant in variants {
                let (query, sink) = (
                    RecordedQuery(text: text, catalog: catalog, expected: []), KeptSink(insteadOf: "result")
                )
                let job = try GeneratedQueryTests.job(
                    query,
                    variant,
                    sink: sink,
                    spill: scratch.path,
                    isDistributed: false
                )
                let summary = LocalJob(id: JobID(rawValue: "query"), graph: job, threadCount: variant.parallelism).run()
                #expect(summary.failure + sink.lines.sorted().joined(separator: " ") == expected, "\(text)")
            }
        }
    }
}
