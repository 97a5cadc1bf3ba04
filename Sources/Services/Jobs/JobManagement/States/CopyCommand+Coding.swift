internal import CoreTypes
internal import JobsCore
internal import WireFormat

extension StreamSupervisor.CopyCommand {
    func write(to writer: inout MessageWriter) {
        writer.write(self.number)
        self.node.write(to: &writer)
        writer.write(self.checkpoints) { checkpoint, writer in checkpoint.write(to: &writer) }
        writer.write(self.spared) { checkpoint, writer in checkpoint.write(to: &writer) }
        writer.write(self.isForWorker)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(
            number: try reader.read(),
            node: try ReplicaID(from: &reader),
            checkpoints: try reader.readArray { reader throws(MessageError) in try StreamCheckpoint(from: &reader) }
        )
        self.spared = try reader.readArray { reader throws(MessageError) in try StreamCheckpoint(from: &reader) }
        self.isForWorker = try reader.readFlag()
    }
}

extension StreamCheckpoint {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.job)
        writer.write(self.stream)
        writer.write(self.number)
        writer.write(self.digest)
        writer.write(self.holders) { holder, writer in holder.write(to: &writer) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init(
            job: try reader.read(),
            stream: try reader.readText(),
            number: try reader.read(),
            digest: try reader.read(),
            holders: try reader.readArray { reader throws(MessageError) in try ReplicaID(from: &reader) }
        )
    }
}

extension ReplicaID {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.node)
        writer.write(self.incarnation)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.init(node: try reader.read(), incarnation: try reader.read())
    }
}

extension ShareCommand {
    func write(to writer: inout MessageWriter) {
        writer.write(self.number)
        self.node.write(to: &writer)
        writer.write(self.stream)
        writer.write(self.checkpoint)
        switch self.action {
        case .copy(let share, let digest, let sources):
            writer.write(true)
            writer.write(Int64(share))
            writer.write(digest)
            writer.write(sources) { source, writer in
                writer.write(source.job)
                source.node.write(to: &writer)
            }
        case .prune(let digests):
            writer.write(false)
            writer.write(digests) { digest, writer in writer.write(digest) }
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let (number, node) = (try reader.read(UInt64.self), try ReplicaID(from: &reader))
        let (stream, checkpoint) = (try reader.readText(), try reader.read(Int64.self))
        let action: Action
        if try reader.readFlag() {
            let (share, digest) = (
                try reader.readCount(limit: StreamCheckpoint.sharesLimit), try reader.read(UInt64.self)
            )
            let sources = try reader.readArray { reader throws(MessageError) in
                Source(job: try reader.read(), node: try ReplicaID(from: &reader))
            }
            action = .copy(share: share, digest: digest, from: sources)
        } else {
            action = .prune(
                keeping: try reader.readArray { reader throws(MessageError) in try reader.read(UInt64.self) }
            )
        }
        self.init(number: number, node: node, stream: stream, checkpoint: checkpoint, action: action)
    }
}
