import APIClient
import ControlAPI
import Foundation
import Testing

@testable import CommandLineTool

@Suite struct TraceReportTests {
    private static func report(_ spans: [String], showsAll: Bool = false) throws -> TraceReport {
        let json = #"{"trace": "4bf9", "spans": [\#(spans.joined(separator: ","))]}"#
        return TraceReport(try JSONDecoder().decode(TraceDocument.self, from: Data(json.utf8)), showsAll: showsAll)
    }

    private static func span(
        _ id: Int,
        in parent: Int?,
        _ name: String,
        _ start: Int,
        _ end: Int?,
        _ rest: String = ""
    ) -> String {
        let parent = parent.map { #""parent": "\#($0)","# } ?? ""
        let end = end.map { #""end": \#($0),"# } ?? ""
        return
            #"{"id": "\#(id)", \#(parent) "name": "\#(name)", "start": \#(start), \#(end) \#(rest) "place": "node 1"}"#
            .replacingOccurrences(
                of: #""place""#,
                with: rest.contains("attributes") ? #""place""# : #""attributes": {}, "place""#
            )
    }

    @Test func `each span appears below its parent`() throws {
        let report = try Self.report([
            Self.span(1, in: 99, "POST /v1/jobs", 1_000, 25_000),
            Self.span(2, in: 1, "run job-7", 25_000, nil),
            Self.span(
                3,
                in: 2,
                "map 0",
                49_000,
                97_000,
                #""attributes": {"weir.worker": "3"}, "failure": "why\nmore","#
            ),
        ])

        #expect(
            report.text(of: "job-7") == """
                trace 4bf9 of job-7, 96 ms
                START  TOOK                                 SPAN           PROCESS  
                0 ms   24 ms    |======                  |  POST /v1/jobs  node 1   
                24 ms  running  |      >>>>>>>>>>>>>>>>>>|    run job-7    node 1   
                48 ms  48 ms    |            ============|      map 0      node 1   failed: why, worker 3

                """
        )
    }

    @Test func `only the first and newest of many child spans are shown, unless all are requested`() throws {
        let spans = (0..<100).map { Self.span($0 + 2, in: 1, "checkpoint \($0)", 1_000, 2_000) }
        let whole = Self.span(1, in: nil, "stream clicks", 0, nil)

        let lines = try Self.report([whole] + spans).text(of: "job-7").split(separator: "\n")

        #expect(lines.count == 23 + 1)
        #expect(lines.contains { $0.contains("… 80 more; use --all to show them") })
        #expect(lines.last?.contains("checkpoint 99") == true)
        #expect(try Self.report([whole] + spans, showsAll: true).text(of: "job-7").split(separator: "\n").count == 103)
    }
}
