import ConnectorKit
import JobsCore
import CoreTypes
import Engine

@testable import WorkerService

/// One example of each message between a stream's manager and the workers that run its subtasks.
enum StreamMessages {
    static var commands: [StreamWorkerCommand] {
        var opening = StreamOpening(share: StreamShare(counts: [2, 1], place: 1))
        opening.state = StreamOpening.State(
            manifest: [1, 2],
            directory: "state/ä",
            lost: ["window"],
            isContinued: true
        )
        opening.stageWatermarks = ["keyed-1": -5]
        opening.sinks = [.init(.output, form: .lines), .init(.side("a"), form: .messages)]
        let split = AssignedSplit(
            part: 1,
            sourceName: "clicks",
            name: "clicks:in@0",
            localName: "in@0",
            position: 7,
            latest: .min,
            recordTime: 6,
            split: Split(id: SplitID(rawValue: 1), resource: "in", start: 0, end: 9, weightBytes: 9)
        )
        return [
            .open(opening), .begin([WorkerAddress(place: 0, host: "::1", port: 9)]),
            .post(.tick(5), to: 2), .post(.add([split]), to: 2), .post(.noMoreSplits, to: 2),
            .post(.release(["orders": 7]), to: 2), .post(.forget(["in"]), to: 2),
            .post(.checkpoint(3, isLast: true), to: 2), .post(.completed(3), to: 2), .post(.stop(fires: true), to: 2),
            .settle(3, isStored: false), .unalign(3), .alignSources([1, .max]), .stateTaken(9), .wake(writer: 4),
            .cancel,
            .encode(StateRequest(number: 1, checkpoint: 3, subtask: StreamSubtaskID(.keyed(1), 2), piece: 0)),
            .reply(1, .number(-1)), .reply(2, .bytes([5])), .reply(3, .texts(["a", ""])),
            .reply(4, .failure(SentFailure(.user, "no"))),
        ] + self.sharingCommands
    }

    private static var placement: StreamCheckpoint {
        var checkpoint = StreamCheckpoint(job: 4, stream: "s", number: 3, digest: 2)
        checkpoint.shares = [CheckpointShare(digest: 7, writer: ReplicaID(node: 2), holders: [ReplicaID(node: 3)])]
        return checkpoint
    }

    private static var sharingCommands: [StreamWorkerCommand] {
        var (sharing, sink, order) = (SharingPlan(), SinkPlan(.output), DeliveryOrder(sink: .side("a"), checkpoint: 3))
        (sink.ticket, sink.outbox) = ("t", SinkPlan.Outbox())
        (sharing.directory, sharing.job, sharing.placement, sharing.sinks) = ("state", 4, self.placement, [sink])
        (order.tokens, order.ticket, order.partitionCount) = (["a", "b"], "t", 6)
        var opening = StreamOpening(share: StreamShare(counts: [2, 1], place: 1))
        opening.sharing = sharing
        return [.open(opening), .call(1, .write([1, 2])), .call(2, .deliver(order)), .placed(self.placement)]
    }

    static var event: [StreamWorkerEvent] {
        let window = StreamSubtaskID(.window, 1)
        let output = WrittenOutput(sink: .deadLetters, subtask: 3, token: "part-3")
        let progress = SplitProgress(name: "in@0", position: 9, latest: 8, isFinished: true, recordTime: -7)
        var snapshot = SentSnapshot(subtask: window, checkpoint: 3)
        snapshot.splits = [progress]
        snapshot.pieces = [.init(name: "5", id: PieceID(checkpoint: 2, index: 0), keyCount: 4, hasContent: false)]
        snapshot.outputs = [output]
        snapshot.inFlight = .init(chunks: [[1], []], watermark: 6)
        var absorbing = snapshot
        absorbing.pieces[0].absorbed = [PieceID(checkpoint: 1, index: 7)]
        let rejection = SubtaskResult.Rejection(resource: "in", offset: 4, reason: "why")
        let records = SentRecords(count: 1, bytes: [1, 2, 3])
        return [
            .opened, .snapshot(snapshot), .failed(window, JobFailure(.userError, message: "no")), .cancelled(window),
            .finished(window, SentRemainder(outputs: [output], rejections: [rejection], splits: [progress])),
            .metrics(self.metrics), .state(1, [1, 2], isLast: true), .stateEnd(1, problem: nil),
            .stateEnd(1, problem: "gone"),
            .ask(1, .fileSize("a")), .ask(2, .read("a", offset: 5, count: 6)), .ask(3, .flush(1)), .ask(4, .close(1)),
            .ask(5, .makeWriter(1, .alerts, subtask: 2, .json)), .ask(6, .write(1, records)), .ask(7, .endEpoch(1, 3)),
            .lost("a connection"), .snapshot(absorbing),
            .answer(1, .written([1], self.placement)), .answer(2, .delivered(receipt: "r", disorder: 5)),
            .answer(3, .failed(SentFailure(.external, "no"), retry: 9)), .output(.output, OutputSpan()),
            .ask(8, .serve(.output, [1])),
        ]
    }

    private static var metrics: CounterReport {
        let counters = StreamCounters(parallelism: 2, stageCount: 1)
        counters.addInput(records: 5, bytes: 6, pairs: 7, rejected: 1)
        counters.setWarning(1, "slow")
        var kept = StageMetrics()
        kept.bytes = (3, 4)
        kept.keyCount = 5
        var progress = StageProgress(slot: 1)
        progress.notify(counters, kept)
        counters.meter(slot: 1).add(records: 8, bytes: 9)
        counters.setBlocked(StreamSubtaskID(.source, 1), true)
        return counters.report(of: 1..<2, leastTimes: [1, 2])
    }
}
