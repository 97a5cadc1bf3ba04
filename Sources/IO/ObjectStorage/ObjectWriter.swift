package import ConnectorKit
internal import Platform
internal import Synchronization

/// A writer of a sequence of objects, whose memory depends neither on their number nor on their size.
///
/// It fills one part while earlier parts are being sent, and blocks if too many are.
///
/// Isolation: one thread at a time.
package final class ObjectWriter {
    /// An object whose bytes have all been sent.
    package struct Written: Sendable {
        package var upload: ObjectUpload
        package var byteCount: Int64 = 0

        package init(upload: ObjectUpload, byteCount: Int64) { (self.upload, self.byteCount) = (upload, byteCount) }
    }

    /// The bytes that all writers of the process may be sending, beyond which each sends one part at a time.
    private static let sendingBytesLimit = 2 * ObjectUpload.partBytes
    private static let sendingBytes = Atomic(0)

    /// The number of parts that one writer may be sending.
    private static let sendingLimit = 32

    private let store: any ObjectStore
    private let publishes: Bool
    private var objects: [Written] = []
    private var uploads: [Int: Pending<ObjectUpload>] = [:]
    private var sending: [(object: Int, byteCount: Int, tag: Pending<String>)] = []
    private var buffer: [UInt8] = []

    /// The number of parts of the open object that have been started, or nil if no object is open.
    private var partCount: Int?

    /// Creates a writer that either publishes its objects, or leaves their uploads for the caller to complete.
    package init(_ store: any ObjectStore, publishes: Bool = false) {
        (self.store, self.publishes) = (store, publishes)
    }

    deinit { while !self.sending.isEmpty { self.forgetOldest() } }

    /// Ends the current object, if there is one, and starts another.
    package func open(_ key: String) throws(ConnectorError) {
        if self.partCount != nil { try self.send(isLast: true) }
        self.objects.append(Written(upload: ObjectUpload(key: key, id: ""), byteCount: 0))
        self.partCount = 0
    }

    package func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        precondition(self.partCount != nil, "an object must be open")
        var offset = 0
        while offset < bytes.count {
            // A full part waits for the next byte, so that the last part is never empty.
            if self.buffer.count == ObjectUpload.partBytes { try self.send(isLast: false) }
            let count = min(bytes.count - offset, ObjectUpload.partBytes - self.buffer.count)
            if self.buffer.count + count > 1 << 20 { self.buffer.reserveCapacity(ObjectUpload.partBytes) }
            unsafe self.buffer.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + count]))
            offset += count
        }
    }

    /// Waits until everything has been sent, and returns the objects in the order in which they were opened.
    package func finish() throws(ConnectorError) -> [Written] {
        if self.partCount != nil { try self.send(isLast: true) }
        while !self.sending.isEmpty { try self.waitForOldest() }
        guard self.publishes else { return self.objects }
        try self.store.perform(self.uploads.keys) { $0.complete(self.objects[$1].upload, if: .always) }
        self.uploads = [:]
        return self.objects
    }

    /// Aborts the uploads on a best-effort basis.
    package func discard() {
        while !self.sending.isEmpty { self.forgetOldest() }
        let started = self.uploads.values.compactMap { try? $0.result?.get() }
        (self.objects, self.uploads, self.buffer, self.partCount) = ([], [:], [], nil)
        ConnectorCaller.cleaningUp { try self.store.perform(started) { $0.abort($1) } }
    }

    private func send(isLast: Bool) throws(ConnectorError) {
        while !self.sending.isEmpty,
            self.sending.count >= Self.sendingLimit || self.sending[0].tag.result != nil
                || Self.sendingBytes.load(ordering: .relaxed) + self.buffer.count > Self.sendingBytesLimit
        { try self.waitForOldest() }
        let (store, index, number) = (self.store, self.objects.count - 1, (self.partCount ?? 0) + 1)
        let (key, bytes) = (self.objects[index].upload.key, exchange(&self.buffer, with: []))
        let tag: Pending<String>
        if self.publishes, isLast, number == 1 {
            tag = store.put(key, bytes, if: .always).map { $0.tag }
        } else {
            let upload = self.uploads[index] ?? store.startUpload(key)
            self.uploads[index] = upload
            tag = upload.then { started throws(ConnectorError) in store.putPart(number, of: try started.get(), bytes) }
        }
        Self.sendingBytes.add(bytes.count, ordering: .relaxed)
        self.sending.append((index, bytes.count, tag))
        self.partCount = isLast ? nil : number
    }

    private func waitForOldest() throws(ConnectorError) {
        let (index, byteCount, pending) = self.sending[0]
        let tag = try pending.wait()
        if self.objects[index].upload.parts.isEmpty, let upload = self.uploads[index] {
            self.objects[index].upload = try upload.wait()
        }
        self.objects[index].upload.parts.append(tag)
        self.objects[index].byteCount += Int64(byteCount)
        self.forgetOldest()
    }

    private func forgetOldest() { Self.sendingBytes.subtract(self.sending.removeFirst().byteCount, ordering: .relaxed) }
}

extension ObjectStore {
    /// Runs one operation for each element, 64 at a time, and stops at the first failure.
    package func perform<Element>(
        _ elements: some Sequence<Element>,
        _ start: (any ObjectStore, Element) -> Pending<Void>
    ) throws(ConnectorError) {
        var running: [Pending<Void>] = []
        for element in elements {
            if running.count == 64 { try running.removeFirst().wait() }
            running.append(start(self, element))
        }
        for operation in running { try operation.wait() }
    }
}

extension ConnectorCaller {
    /// Runs optional work, ignoring its failure, and gives up on a store that is still not responding after 5 seconds.
    package static func cleaningUp(_ work: () throws -> Void) {
        let end = ContinuousClock.Instant.current + .seconds(5)
        try? ConnectorCaller(warn: self.current?.warn, isCancelled: { .current > end }).run(work)
    }
}
