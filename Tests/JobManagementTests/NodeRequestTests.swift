import ConnectorKit
import CoreTypes
import JobsCore
import Testing

@testable import JobExecution
@testable import JobManagement

@Suite struct NodeRequestTests {
    private static let requests: [NodeRequest] = {
        let holders = [ReplicaID(node: 2), ReplicaID(node: 3, incarnation: 1)]
        let checkpoint = StreamCheckpoint(job: 7, stream: "clicks", number: 4, digest: .max, holders: holders)
        var order = StreamSupervisor.CopyCommand(number: 9, node: holders[0], checkpoints: [checkpoint])
        order.spared = [checkpoint]
        order.isForWorker = true
        let input = FilePatterns(patterns: ["/data/*.txt", "/more"], isRecursive: true)
        let listing = FileListing(input: input, framing: .lines(lengthLimit: 1 << 20), targetBytes: 5)
        return [
            .list("job-7/clicks"), .size("job-7/clicks/lineage"), .read("job-7/a", offset: 1 << 40, count: 1 << 20),
            .copy(order, job: 7, epoch: 12), .keepOnly([1, 7], through: 9), .progress(job: 7),
            .save(job: 7, directory: "/backups", request: .max), .log(job: 7), .runs,
            .history(job: 7), .load,
            .find([input, input]), .hasDirectory("/a"), .files(ListCommand(listing: listing, number: 7), from: .max),
            .check(Self.splits, listing),
            .files(
                ListCommand(listing: FileListing(input: input, framing: .stream, targetBytes: .max), number: .max),
                from: 0
            ),
            .results("/out", holding: 5, from: JobOutput.Place()), .results("/", holding: nil, from: JobOutput.Place()),
        ]
    }()

    private static let splits = [
        Split(id: SplitID(rawValue: 1), resource: "/data/a.txt", start: 5, end: nil, weightBytes: 7)
    ]

    private static let replies: [NodeReply] = [
        .names(["a", "b"]), .size(5), .bytes([1, 2, 3]), .done, .working, .notManaged, .missing, .problem("why"),
        .jobs([7, .max]), .splits(Self.splits, count: 9, list: .max),
        .locality([.seen, .unseen("why"), .unreadable("")]), .contents([1, .max]),
        .page(["a", ""], next: "part-0:5"), .unseen("why"),
        .progress(JobProgressReport(situation: "runs on node 1", streams: ["weir-stream-status 1"])),
        .progress(
            JobProgressReport(
                situation: "has read 5 %",
                streams: ["weir-stream-status 1"],
                batches: [BatchStatus(job: "count", state: "running")]
            )
        ),
    ]

    @Test func `requests and replies round-trip`() throws {
        for request in Self.requests { #expect(try NodeRequest(request.bytes) == request) }
        for reply in Self.replies { #expect(try NodeReply(reply.bytes) == reply) }
    }

    @Test(arguments: 0..<UInt64(20))
    func `damaged messages are refused, or decode to values that round-trip`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        for original in Self.requests.map(\.bytes) + Self.replies.map(\.bytes) {
            var bytes = original
            for _ in 0..<random.next(in: 1..<4) {
                bytes[random.next(in: 0..<bytes.count)] = UInt8(truncatingIfNeeded: random.next())
            }
            bytes.removeLast(random.next(in: 0..<bytes.count))

            if let request = try? NodeRequest(bytes) { #expect((try? NodeRequest(request.bytes)) == request) }
            if let reply = try? NodeReply(bytes) { #expect((try? NodeReply(reply.bytes)) == reply) }
        }
    }
}
