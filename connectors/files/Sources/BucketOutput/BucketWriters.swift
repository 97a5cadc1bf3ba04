internal import ConnectorKit
private import Environment
internal import ObjectStorage
private import Platform

/// The writer of the object that an ``ObjectWriter`` has open.
final class ObjectFileWriter: SinkWriter {
    private let objects: ObjectWriter
    private let compressor: PartCompressor?

    init(_ objects: ObjectWriter, key: String, compresses: Bool) throws(ConnectorError) {
        self.objects = objects
        self.compressor = compresses ? try PartCompressor(path: key) : nil
        try objects.open(key)
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        guard let compressor = self.compressor else { return try unsafe self.objects.write(bytes) }
        try unsafe compressor.compress(bytes) { bytes throws(ConnectorError) in try unsafe self.objects.write(bytes) }
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try unsafe self.compressor?.finish { bytes throws(ConnectorError) in try unsafe self.objects.write(bytes) }
        return SinkPart(partition: 0, attempt: 0, bytes: 0, token: "")
    }

    func discard() { self.objects.discard() }
}

/// A writer that uploads one part of a batch job, as one object or as one in each partition folder.
final class BucketPartWriter: SinkWriter {
    private let objects: ObjectWriter
    private let prefix: String
    private let name: String
    private let place: (partition: Int, attempt: Int)
    private let options: PathSinkOptions
    private var frames = FolderFrameParser()
    private var file: ObjectFileWriter?
    private var fileCount = 0

    init(
        _ store: any ObjectStore,
        _ prefix: String,
        _ name: String,
        _ place: (partition: Int, attempt: Int),
        _ options: PathSinkOptions
    ) throws(ConnectorError) {
        self.objects = ObjectWriter(store)
        (self.prefix, self.name, self.place, self.options) = (prefix, name, place, options)
        if !options.isPartitioned { _ = try self.open("") }
    }

    private func open(_ folder: String) throws(ConnectorError) -> any SinkWriter {
        _ = try self.file.take()?.finish()
        guard self.fileCount < PartitionedPartWriter.folderLimit else { throw PartitionedPartWriter.tooManyFolders }
        let key = self.prefix + (folder.isEmpty ? "" : folder + "/") + self.name
        let file = try ObjectFileWriter(self.objects, key: key, compresses: self.options.compresses)
        (self.file, self.fileCount) = (file, self.fileCount + 1)
        return file
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        if self.options.isPartitioned { return try unsafe self.frames.parse(bytes, opening: self.open) }
        try unsafe self.file?.write(bytes)
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try self.frames.finish()
        _ = try self.file.take()?.finish()
        let written = try self.objects.finish()
        return SinkPart(
            partition: self.place.partition,
            attempt: self.place.attempt,
            bytes: written.reduce(0) { $0 + $1.byteCount },
            token: BucketToken(uploads: written.map(\.upload)).text
        )
    }

    func discard() { self.objects.discard() }
}

/// A stream writer that fills one spool while another thread encodes and uploads the previous one.
///
/// It accepts no records while both are in use, so the subtask never waits for the network.
final class BucketStreamWriter: StreamWriter {
    private let sink: BucketStreamSink
    private let subtask: Int
    private let wake: @Sendable () -> Void
    private var spool = FolderSpool()
    private var uploading: Pending<[ObjectWriter.Written]>?
    private var written: [ObjectWriter.Written] = []

    init(_ sink: BucketStreamSink, subtask: Int, wake: @escaping @Sendable () -> Void) {
        (self.sink, self.subtask, self.wake) = (sink, subtask, wake)
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        if self.spool.isFull { _ = try self.flush() }
        guard !self.spool.isFull, first < records.count else { return 0 }
        if !self.sink.options.folderKeys.isEmpty {
            try self.spool.append(keyed: records, from: first)
        } else if let directories = self.sink.options.directories {
            try self.append(records, from: first, in: directories)
        } else {
            unsafe records.withBytes(from: first) { unsafe self.spool.append($0, to: "") }
        }
        try self.spool.spillIfLarge()
        guard self.written.count + self.spool.folderCount <= PartitionedPartWriter.folderLimit else {
            throw PartitionedPartWriter.tooManyFolders
        }
        return records.count - first
    }

    private func append(
        _ records: OutputBlock,
        from first: Int,
        in directories: DatedDirectories
    ) throws(ConnectorError) {
        var lines: [Int64: [UInt8]] = [:]
        for index in first..<records.count {
            let hasTime = unsafe records.withRecord(index) { _, value, time in
                guard let time, let value = unsafe value else { return false }
                unsafe lines[directories.number(of: time), default: []].append(contentsOf: value)
                return true
            }
            guard hasTime else { throw DatedDirectories.missingTime }
        }
        for (number, bytes) in lines {
            unsafe bytes.withUnsafeBytes { unsafe self.spool.append($0, to: directories.name(number)) }
        }
    }

    func flush() throws(ConnectorError) -> Bool {
        if let uploading = self.uploading {
            guard let result = uploading.result else { return false }
            self.written += try result.get()
            self.uploading = nil
        }
        guard self.spool.folderCount > 0 else { return true }
        let (spool, sink, subtask) = (exchange(&self.spool, with: FolderSpool()), self.sink, self.subtask)
        let uploading = Pending<[ObjectWriter.Written]>()
        let caller = ConnectorCaller(warn: sink.warn) { [weak uploading] in uploading == nil }
        uploading.notify(self.wake)
        self.uploading = uploading
        do {
            try DetachedThread.start(name: "weir-upload") { [weak uploading] in
                let result = caller.run { Result { () throws(ConnectorError) in try sink.upload(spool, of: subtask) } }
                uploading?.finish(result)
            }
        } catch {
            throw ConnectorError(.external, retry: .never, "cannot write to '\(sink.summary)': \(error)")
        }
        return false
    }

    func endEpoch(_ checkpoint: Int64) throws(ConnectorError) -> [String] {
        self.written.isEmpty
            ? [] : [try self.sink.token(for: exchange(&self.written, with: []), checkpoint: checkpoint)]
    }

    func close() { (self.uploading, self.written, self.spool) = (nil, [], FolderSpool()) }
}
