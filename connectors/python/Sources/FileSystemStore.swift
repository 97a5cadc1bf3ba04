internal import Columns
package import ConnectorKit
package import ObjectStorage
internal import PythonProcess
internal import PythonProtocol
internal import RecordCodecs
internal import Locks
internal import WireFormat

/// The stores of a run, with those that Python's package fsspec provides.
package final class FileSystemStores: ObjectStores {
    /// The maximum number of remembered file systems, at which all are forgotten.
    private static let cacheLimit: Int = 64

    private let base: any ObjectStores
    private let defaults: [String: String]
    private let writeRefusal: String?
    private let stores = Mutex<[ObjectURL: FileSystemStore]>([:])

    package convenience init(adding base: any ObjectStores, _ context: ConnectorContext) {
        self.init(base, context.defaults, writeRefusal: context.writeRefusal)
    }

    private init(_ base: any ObjectStores, _ defaults: [String: String], writeRefusal: String?) {
        (self.base, self.defaults, self.writeRefusal) = (base, defaults, writeRefusal)
    }

    package func store(for url: ObjectURL) throws(ConnectorError) -> any ObjectStore {
        guard url.scheme.needsPython else { return try self.base.store(for: url) }
        let (root, prefix): (ObjectURL, String) = (url.with(key: ""), "fsspec.\(url.scheme.rawValue).")
        guard root.description == root.text else {
            let help: String = "pass them as -D \(prefix)username=… and -D \(prefix)password=…"
            throw ConnectorError(.user, retry: .never, "cannot use '\(url)' with a user and a password; \(help)")
        }
        return self.stores.withLock { stores in
            if let store = stores[root] { return store }
            if stores.count >= Self.cacheLimit { stores = [:] }
            let options: [JSONValue.Member] = self.defaults.filter { $0.key.hasPrefix(prefix) }.map {
                .init(String($0.key.dropFirst(prefix.count)), .string($0.value))
            }
            let store = FileSystemStore(root, options: options, writeRefusal: self.writeRefusal)
            stores[root] = store
            return store
        }
    }

    package func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores {
        FileSystemStores(self.base.adding(settings, defaults: defaults), self.defaults, writeRefusal: self.writeRefusal)
    }

    package func send(_ request: ServiceRequest) -> Pending<ServiceResponse> { self.base.send(request) }
}

/// One bucket or server, whose files a Python process lists, reads and writes.
private final class FileSystemStore: ImmediateStore {
    private static let timeoutMilliseconds: Int64 = 300_000

    /// The largest range that one request reads.
    private static let rangeBytesLimit: Int64 = 64 << 20

    private let root: ObjectURL
    private let mount: JSONValue
    private let writeRefusal: String?
    private let pool = PythonPool(.none)

    init(_ root: ObjectURL, options: [JSONValue.Member], writeRefusal: String?) {
        (self.root, self.writeRefusal) = (root, writeRefusal)
        self.mount = JSONValue(["op": .string("mount"), "root": .string(root.text), "options": .object(options)])
    }

    /// A condition is checked before the write, because fsspec has no conditional writes.
    var hasAtomicConditions: Bool { false }

    func name(of key: String) -> String { self.root.with(key: key).description }

    func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value> { Pending(catching: body) }

    private func withChild<Value>(
        to action: String,
        _ key: String,
        _ body: (PythonChild) throws(PythonFailure) -> Value
    ) throws(ConnectorError) -> Value {
        do throws(PythonFailure) {
            return try self.pool.withChild { child throws(PythonFailure) in
                if child.loaded.insert("mount").inserted {
                    _ = try child.request(self.mount, timeoutMilliseconds: Self.timeoutMilliseconds)
                }
                return try body(child)
            }
        } catch {
            // The frames of fsspec do not help the user.
            let reason: Substring = error.message.prefix { $0 != "\n" }
            let message: String =
                "cannot \(action) '\(self.name(of: key))': \(reason)" + (error.help.isEmpty ? "" : "; \(error.help)")
            switch error.kind {
            case .absent: throw ObjectFailure.missing.error(message)
            case .cancelled: throw ObjectFailure.cancelled.error(message)
            case .transient: throw ConnectorError(.external, retry: .after(.seconds(1)), message)
            case .missing, .invalid, .raised: throw ConnectorError(.user, retry: .never, message)
            }
        }
    }

    private static func send(
        _ operation: String,
        _ key: String,
        _ arguments: KeyValuePairs<String, JSONValue> = [:],
        body: Bytes? = nil,
        to child: PythonChild
    ) throws(PythonFailure) -> PythonReply {
        let members: [JSONValue.Member] =
            [.init("op", .string(operation)), .init("key", .string(key))] + arguments.map { .init($0, $1) }
        return try child.request(.object(members), body: body, timeoutMilliseconds: self.timeoutMilliseconds)
    }

    private static func versions(in reply: PythonReply) throws(PythonFailure) -> [ObjectVersion] {
        try reply.array("files").map { entry throws(PythonFailure) in
            guard let parts = entry.arrayElements, parts.count == 4, let key = parts[0].stringValue,
                let size = parts[1].integerValue, (0...ObjectVersion.bytesLimit).contains(Int64(size)),
                let tag = parts[2].stringValue, let time = parts[3].integerValue, time.magnitude < 1 << 52
            else { throw .malformed("a file has no name, size or time") }
            return ObjectVersion(key: key, byteCount: Int64(size), tag: tag, modifiedMillisecondsSince1970: Int64(time))
        }
    }

    private func page(_ prefix: String, isRecursive: Bool) throws(ConnectorError) -> ObjectPage {
        try self.withChild(to: "list", prefix) { child throws(PythonFailure) in
            let reply: PythonReply = try Self.send("list", prefix, ["recursive": .boolean(isRecursive)], to: child)
            var page = ObjectPage()
            (page.objects, page.folders) = (try Self.versions(in: reply), try reply.texts("folders"))
            guard (page.objects.map(\.key) + page.folders).allSatisfy({ $0.utf8.starts(with: prefix.utf8) }) else {
                throw .malformed("a listing has a file of another folder")
            }
            page.objects.sort { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
            page.folders.sort { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            return page
        }
    }

    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        self.request { () throws(ConnectorError) in
            var page: ObjectPage = try self.page(prefix, isRecursive: isRecursive)
            page.objects.removeAll { $0.key.contains(Self.hiddenMark) }
            return page
        }
    }

    func keys(prefix: String) throws(ConnectorError) -> [String] {
        try self.page(prefix, isRecursive: true).objects.map(\.key)
    }

    func version(of key: String) throws(ConnectorError) -> ObjectVersion? {
        try self.withChild(to: "read", key) { child throws(PythonFailure) in
            try Self.versions(in: try Self.send("head", key, to: child)).first
        }
    }

    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        self.trivialRead(object, range: range)
            ?? self.request { () throws(ConnectorError) in try self.bytes(of: object.key, in: range, expecting: object)
            }
    }

    func bytes(of key: String, in range: Range<Int64>) throws(ConnectorError) -> ObjectBytes {
        try self.bytes(of: key, in: range, expecting: nil)
    }

    private func bytes(
        of key: String,
        in range: Range<Int64>,
        expecting object: ObjectVersion?
    ) throws(ConnectorError) -> ObjectBytes {
        let bytes = ObjectBytes(count: range.count)
        for start in stride(from: range.lowerBound, to: range.upperBound, by: Int(Self.rangeBytesLimit)) {
            let end: Int64 = min(start + Self.rangeBytesLimit, range.upperBound)
            let (body, current) = try self.withChild(to: "read", key) { child throws(PythonFailure) in
                let reply = try Self.send("range", key, ["start": .integer(start), "end": .integer(end)], to: child)
                return (reply.body, try Self.versions(in: reply).first)
            }
            let isSame: Bool =
                object.map {
                    $0.allowsGrowth
                        ? $0.byteCount <= current?.byteCount ?? -1
                        : $0.byteCount == current?.byteCount && ($0.tag.isEmpty || $0.tag == current?.tag)
                } ?? true
            guard isSame, body.byteCount == end - start else {
                let reason: String = object?.mismatchReason ?? ObjectVersion.changeReason
                throw ObjectFailure.changed.error("cannot read '\(self.name(of: key))': \(reason)")
            }
            withExtendedLifetime(body) {
                unsafe bytes.buffer.baseAddress?.advanced(by: Int(start - range.lowerBound)).copyMemory(
                    from: body.base,
                    byteCount: body.byteCount
                )
            }
        }
        return bytes
    }

    private func checkWritable(_ key: String) throws(ConnectorError) {
        guard let refusal = self.writeRefusal else { return }
        throw ConnectorError(.user, retry: .never, "cannot write '\(self.name(of: key))': \(refusal)")
    }

    func replace(
        _ key: String,
        marker: String?,
        if condition: WriteCondition,
        next: () throws(ConnectorError) -> [UInt8]?
    ) throws(ConnectorError) -> ObjectVersion? {
        try self.checkWritable(key)
        if condition != .always, !condition.holds(for: try self.version(of: key)) { return nil }
        var unreadable: ConnectorError?
        do throws(ConnectorError) {
            return try self.withChild(to: "write", key) { child throws(PythonFailure) in
                _ = try Self.send("begin", key, ["token": .string(ObjectUpload.randomText())], to: child)
                while true {
                    let chunk: Buffer?
                    do throws(ConnectorError) { chunk = try next().map { Buffer(copying: $0) } } catch {
                        unreadable = error
                        throw PythonFailure(.cancelled, "")
                    }
                    guard let chunk else { break }
                    defer { extendLifetime(chunk) }
                    _ = try Self.send("append", key, body: chunk.bytes, to: child)
                }
                guard let version = try Self.versions(in: try Self.send("finish", key, to: child)).first else {
                    throw PythonFailure(.transient, "it does not exist after it has been written")
                }
                return version
            }
        } catch {
            if let unreadable { throw unreadable }
            throw error
        }
    }

    func delete(_ key: String) throws(ConnectorError) {
        try self.checkWritable(key)
        _ = try self.withChild(to: "remove", key) { child throws(PythonFailure) in
            try Self.send("remove", key, to: child)
        }
    }
}
