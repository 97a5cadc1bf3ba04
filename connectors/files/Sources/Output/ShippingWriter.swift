internal import ConnectorKit
private import Environment
private import Locks
private import Platform

/// A writer that encodes part files on a worker's own disk, and sends them to the manager that has the output directory.
///
/// A message consists of a file's name, a zero byte and the file's next bytes. One without those bytes ends the file, and
/// one without a name ends the epoch.
final class ShippingWriter: ForwardingWriter {
    let base: any StreamWriter
    private let scratch: any ScratchDirectory
    private let stage: OutputDirectory
    private let manager: WriterSharing.Call

    private static let messageBytes = 1 << 20

    /// Creates the writer; `make` returns the writer for a directory that has an empty staging directory.
    init(
        stageName: String,
        to manager: @escaping WriterSharing.Call,
        _ make: (_ root: String) -> any StreamWriter
    ) throws(ConnectorError) {
        do {
            self.scratch = try LocalScratchSpace().makeDirectory(in: LocalScratchSpace.standardDirectory)
        } catch {
            throw ConnectorError(.external, retry: .never, "\(error)")
        }
        self.stage = OutputDirectory(path: FileFinder.join(self.scratch.path, stageName))
        _ = try self.stage.create(isDurable: false)
        (self.base, self.manager) = (make(self.scratch.path), manager)
    }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        let tokens = try self.base.endEpoch(checkpoint)
        guard !tokens.isEmpty else { return [] }
        for name in try self.stage.names() {
            try self.send(name)
            try self.stage.remove(self.stage.file(name))
        }
        try self.manager([0])
        return tokens
    }

    private func send(_ name: String) throws(ConnectorError) {
        var offset: Int64 = 0
        while true {
            let bytes: [UInt8]
            do {
                bytes = try LocalDisk().openFile(self.stage.file(name)).read(at: offset, count: Self.messageBytes)
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
            try self.manager(Array(name.utf8) + [0] + bytes)
            guard !bytes.isEmpty else { return }
            offset += Int64(bytes.count)
        }
    }
}

/// The receiver of the files of ``ShippingWriter``s, which stores them in a staging directory.
///
/// Isolation: any thread, but one at a time for each file.
final class ShippedFiles: Sendable {
    // SAFETY: a file is removed from `open` while a thread writes to it.
    private struct Part: @unchecked Sendable {
        let writer: any SinkWriter
    }

    private let stage: String
    private let open = Mutex<[String: Part]>([:])

    init(stage: String) { self.stage = stage }

    func receive(_ message: [UInt8]) throws(ConnectorError) {
        let end = message.firstIndex(of: 0) ?? message.count
        let name = String(decoding: message[..<end], as: UTF8.self)
        guard end < message.count, !name.utf8.contains(UInt8(ascii: "/")), !name.hasPrefix(".") else {
            throw ConnectorError(.internal, retry: .never, "a worker sent an invalid part file")
        }
        guard !name.isEmpty else { return try OutputDirectory.synchronize(self.stage) }
        let known = self.open.withLock { $0.removeValue(forKey: name) }
        let path = FileFinder.join(self.stage, name)
        let part = if let known { known } else { Part(writer: try PathSinkOptions().openStreamPart(at: path)) }
        guard end + 1 < message.count else {
            _ = try part.writer.finish()
            return
        }
        try part.writer.write(all: Array(message[(end + 1)...]))
        self.open.withLock { $0[name] = part }
    }
}
