package import ConnectorKit
package import JobsCore
package import Storage
internal import WireFormat

/// What a worker needs to write its own state and output.
package struct SharingPlan: Hashable, Sendable {
    /// The stream's directory on the machine of its manager, or nil if it takes no checkpoints.
    package var directory: String?

    /// The job that runs the stream on a cluster, and the places of the checkpoint from which it resumes.
    package var job: UInt64?
    package var placement: StreamCheckpoint?

    /// The sinks that the worker should write itself.
    package var sinks: [SinkPlan] = []

    package init() {}
}

/// The way in which the workers of a stream write one of its sinks.
package struct SinkPlan: Hashable, Sendable {
    /// The settings of a sink whose records wait for their checkpoint.
    package struct Outbox: Hashable, Sendable {
        /// The transactional ID of the first writer.
        package var identity = ""

        /// The number of partitions, or 0 if each worker stages its own records.
        package var partitionCount = 0
        package var writerCount = 1

        /// The memory for sorting a checkpoint's records, or 0 if they need no order.
        package var sortBytes = 0

        /// Whether the order of each subtask's records is always kept.
        package var onlyMerges = false

        package init() {}
    }

    package var sink: WrittenOutput.Sink
    package var ticket = ""

    /// Whether the manager warns of records that are out of order.
    package var isWatched = false
    package var outbox: Outbox?

    package init(_ sink: WrittenOutput.Sink) { self.sink = sink }
}

/// A summary of the records that a worker has written to a sink since its last summary.
package struct OutputSpan: Hashable, Sendable {
    package var byteCount = 0

    /// The range of their event times in milliseconds, and the most by which one of them has followed a newer one.
    package var oldest = Int64.max
    package var newest = Int64.min
    package var disorder: Int64 = 0

    /// The error that is blocking the worker's writes, or nothing.
    package var hindrance = ""

    package init() {}
}

/// A command to deliver or stage one writer's part of a committed checkpoint.
package struct DeliveryOrder: Hashable, Sendable {
    package var sink: WrittenOutput.Sink

    /// The checkpoint, or 0 to renew the writer's marker.
    package var checkpoint: Int64
    package var tokens: [String] = []

    /// The ticket for staging, or nil if the writer commits its records itself.
    package var ticket: String?

    /// The number of partitions by which later epochs are divided.
    package var partitionCount = 0
    package var hasSeveralSplits = false

    package init(sink: WrittenOutput.Sink, checkpoint: Int64) { (self.sink, self.checkpoint) = (sink, checkpoint) }
}

/// A command to divide a process's output for a sink into what a checkpoint delivers and what it keeps.
package struct CutOrder: Hashable, Sendable {
    package let sink: WrittenOutput.Sink

    /// The event time up to which records are delivered.
    package let cut: Int64

    /// The process's files of pending output in the new checkpoint, and its kept output in the previous one.
    package var pending: CheckpointManifest
    package var previous: CheckpointManifest

    /// The ``KeptOutput/layout`` of this run, and its newest committed checkpoint, or 0.
    package var layout: Int64 = 0
    package var committed: Int64 = 0

    package init(sink: WrittenOutput.Sink, cut: Int64, pending: CheckpointManifest, previous: CheckpointManifest) {
        self.sink = sink
        self.cut = cut
        self.pending = pending
        self.previous = previous
    }
}

/// A request from the manager of a stream to one of its workers.
package enum MemberCall: Hashable, Sendable {
    /// Write the worker's part of a checkpoint; the value is the text of a manifest for ``WorkerFiles/write(_:for:)``.
    case write([UInt8])
    case deliver(DeliveryOrder)
    case cut(CutOrder)
}

package enum MemberAnswer: Hashable, Sendable {
    /// The text of a manifest with the worker's blobs, and on a cluster a checkpoint with only the worker's share.
    case written([UInt8], StreamCheckpoint?)
    /// The receipt of staged records, and the disorder of the delivered ones in milliseconds.
    case delivered(receipt: String, disorder: Int64)
    /// A failure, and the pause in milliseconds after which the call may be repeated.
    case failed(SentFailure, retry: Int64?)

    package init(_ error: ConnectorError) {
        guard case .after(let pause) = error.retry else {
            self = .failed(SentFailure(error), retry: nil)
            return
        }
        self = .failed(SentFailure(error), retry: Int64(pause / .milliseconds(1)))
    }
}

// MARK: Coding

extension MessageWriter {
    fileprivate mutating func write(checkpoint: StreamCheckpoint?) {
        self.write(checkpoint) { checkpoint, writer in writer.write(checkpoint.bytes) }
    }
}

extension MessageReader {
    fileprivate mutating func readCheckpoint() throws(MessageError) -> StreamCheckpoint? {
        try self.readOptional { reader throws(MessageError) in try StreamCheckpoint(reader.readBytes()) }
    }
}

extension SharingPlan {
    func write(to writer: inout MessageWriter) {
        writer.write(self.directory) { text, writer in writer.write(text) }
        writer.write(self.job) { job, writer in writer.write(job) }
        writer.write(checkpoint: self.placement)
        writer.write(self.sinks) { plan, writer in
            writer.write(plan.sink.rawValue)
            writer.write(plan.ticket)
            writer.write(plan.isWatched)
            writer.write(plan.outbox) { outbox, writer in
                writer.write(outbox.identity)
                for number in [outbox.partitionCount, outbox.writerCount, outbox.sortBytes] {
                    writer.write(Int64(number))
                }
                writer.write(outbox.onlyMerges)
            }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.directory = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        self.job = try reader.readOptional { reader throws(MessageError) in try reader.read(UInt64.self) }
        self.placement = try reader.readCheckpoint()
        self.sinks = try reader.readArray { reader throws(MessageError) in
            var plan = SinkPlan(try WrittenOutput.Sink(from: &reader))
            (plan.ticket, plan.isWatched) = (try reader.readText(), try reader.readFlag())
            plan.outbox = try reader.readOptional { reader throws(MessageError) in
                var outbox = SinkPlan.Outbox()
                outbox.identity = try reader.readText()
                outbox.partitionCount = try reader.readCount(limit: Int(Int32.max))
                outbox.writerCount = try reader.readCount(limit: StreamCheckpoint.sharesLimit)
                (outbox.sortBytes, outbox.onlyMerges) = (try reader.readCount(), try reader.readFlag())
                guard outbox.writerCount > 0 else { throw .invalid("the number of writers", offset: reader.position) }
                return outbox
            }
            return plan
        }
    }
}

extension OutputSpan {
    func write(to writer: inout MessageWriter) {
        for number in [Int64(self.byteCount), self.oldest, self.newest, self.disorder] { writer.write(number) }
        writer.write(self.hindrance)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        (self.byteCount, self.oldest) = (try reader.readCount(limit: 1 << 50), try reader.read())
        (self.newest, self.disorder, self.hindrance) = (try reader.read(), try reader.read(), try reader.readText())
    }
}

extension MemberCall {
    private enum Tag: UInt8 { case write, deliver, cut }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .write(let manifest):
            writer.write(Tag.write.rawValue)
            writer.write(manifest)
        case .cut(let order):
            writer.write(Tag.cut.rawValue)
            writer.write(order.sink.rawValue)
            for number in [order.cut, order.layout, order.committed] { writer.write(number) }
            for manifest in [order.pending, order.previous] { writer.write(Array(manifest.text.utf8)) }
        case .deliver(let order):
            writer.write(Tag.deliver.rawValue)
            writer.write(order.sink.rawValue)
            writer.write(order.checkpoint)
            writer.write(order.tokens) { token, writer in writer.write(token) }
            writer.write(order.ticket) { ticket, writer in writer.write(ticket) }
            writer.write(Int64(order.partitionCount))
            writer.write(order.hasSeveralSplits)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .write: self = .write(try reader.readBytes())
        case .deliver: self = .deliver(try Self.delivery(from: &reader))
        case .cut: self = .cut(try Self.cut(from: &reader))
        case nil: throw .invalid("the kind of call", offset: reader.position)
        }
    }

    private static func cut(from reader: inout MessageReader) throws(MessageError) -> CutOrder {
        let sink = try WrittenOutput.Sink(from: &reader)
        let (cut, layout, committed): (Int64, Int64, Int64) = try (reader.read(), reader.read(), reader.read())
        guard let pending = try? CheckpointManifest(parsing: reader.readBytes()),
            let previous = try? CheckpointManifest(parsing: reader.readBytes())
        else { throw .invalid("a manifest", offset: reader.position) }
        var order = CutOrder(sink: sink, cut: cut, pending: pending, previous: previous)
        (order.layout, order.committed) = (layout, committed)
        return order
    }

    private static func delivery(from reader: inout MessageReader) throws(MessageError) -> DeliveryOrder {
        var order = DeliveryOrder(
            sink: try WrittenOutput.Sink(from: &reader),
            checkpoint: Int64(try reader.readCount())
        )
        order.tokens = try reader.readArray { reader throws(MessageError) in try reader.readText() }
        order.ticket = try reader.readOptional { reader throws(MessageError) in try reader.readText() }
        order.partitionCount = try reader.readCount(limit: Int(Int32.max))
        order.hasSeveralSplits = try reader.readFlag()
        return order
    }
}

extension MemberAnswer {
    private enum Tag: UInt8 {
        case written = 1
        case delivered, failed
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .written(let manifest, let checkpoint):
            writer.write(Tag.written.rawValue)
            writer.write(manifest)
            writer.write(checkpoint: checkpoint)
        case .delivered(let receipt, let disorder):
            writer.write(Tag.delivered.rawValue)
            writer.write(receipt)
            writer.write(disorder)
        case .failed(let failure, let retry):
            writer.write(Tag.failed.rawValue)
            failure.write(to: &writer)
            writer.write(retry) { pause, writer in writer.write(pause) }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch Tag(rawValue: try reader.read()) {
        case .written: self = .written(try reader.readBytes(), try reader.readCheckpoint())
        case .delivered: self = .delivered(receipt: try reader.readText(), disorder: try reader.read())
        case .failed:
            self = .failed(
                try SentFailure(from: &reader),
                retry: try reader.readOptional { reader throws(MessageError) in Int64(try reader.readCount()) }
            )
        case nil: throw .invalid("the kind of answer", offset: reader.position)
        }
    }
}

extension SentFailure {
    func write(to writer: inout MessageWriter) {
        writer.write(self.domain.rawValue)
        writer.write(self.message)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        guard let domain = ConnectorError.Domain(rawValue: try reader.readText()) else {
            throw .invalid("the domain of a failure", offset: reader.position)
        }
        self.init(domain, try reader.readText())
    }
}
