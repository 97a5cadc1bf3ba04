import CoreTypes
import Foundation
import JobsCore
import Testing

@Suite struct JobHealthTests {
    private static func status(checkpoint: Int64?, age: Int64, at now: Int64) -> StreamStatus {
        var status = StreamStatus()
        (status.state, status.writtenAt, status.checkpoint, status.checkpointAge) = ("running", now, checkpoint, age)
        return status
    }

    @Test func `simultaneous warnings survive the text form and are sorted by severity`() throws {
        var status = Self.status(checkpoint: 1, age: 0, at: 5)
        status.warnings = [
            .init(.input, .warning, "a b"), .init(.output, .problem, "c"), .init(.missedChange, .problem, "d"),
        ]
        status.changedDefinitions = "c; d"

        let health = JobHealth(streams: [try #require(StreamStatus(parsing: status.text))], now: 5)

        #expect(health.warnings.map(\.text) == ["c", "d", "a b"])
        #expect(health.status == .unhealthy && health.reason == "c")
    }

    @Test(arguments: JobHealth.Status.allCases)
    func `the health of an earlier release keeps its status`(status: JobHealth.Status) throws {
        let json = #"{"status":"\#(status.rawValue)","reason":"r"}"#

        #expect(try JSONDecoder().decode(JobHealth.self, from: Data(json.utf8)).status == status)
    }

    @Test func `the input of a view is stored as in earlier releases`() {
        let entries: [String: Int64] = [
            "(view)covered": 5, "(view)token": 0, "(view)doubt:edited": 1, "(view)start:t:0": 9,
        ]

        let input = ViewInput(entries: entries.merging(["port": 3]) { $1 })

        #expect(input.coveredAt == 5 && input.doubt == "edited" && input.entries == entries)
    }

    @Test(arguments: 0..<UInt64(10))
    func `a manager knows the time of the last checkpoint through any restarts`(seed: UInt64) {
        var (random, reports) = (SplitMix64(seed: seed), StreamReports())
        var (number, takenAt, isRecovered) = (Int64(1), Int64(0), true)
        reports.note([Self.status(checkpoint: 1, age: 0, at: 0).text])

        for now in stride(from: Int64(100), to: 5_000, by: 100) {
            var status = Self.status(checkpoint: isRecovered ? number : nil, age: now - takenAt, at: now)
            status.restoredCheckpoint = number
            switch random.next(in: 0..<3) {
            case 0:
                reports.noteRestart()
                reports.note([])
                isRecovered = false
            case 1: reports.note([status.text])
            default:
                reports.note([status.text])
                (number, takenAt, isRecovered) = (number + 1, now, true)
                reports.noteViewCheckpoint(number, at: now)
            }

            let streams = reports.statuses(now: now).compactMap { StreamStatus(parsing: $0) }
            #expect(JobHealth(streams: streams, now: now).checkpointAt == takenAt, "seed \(seed)")
            #expect((streams.first?.checkpoint != nil) == isRecovered, "seed \(seed)")
        }
    }
}
