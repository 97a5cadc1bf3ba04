internal import ConnectorKit
internal import Environment
internal import HTTPCore
internal import Locks
internal import ObjectStorage

/// The files of a web server, which can only be read.
///
/// It sends no HEAD request, because a presigned URL is valid for one method only.
final class WebStore: ObjectStore {
    /// The start of the tag of a file whose server does not support ranges.
    static let copyTagPrefix = "sha256-"

    /// The maximum number of files that are remembered, beyond which the least recently used one is forgotten.
    private static let fileLimit = 256

    /// The time for which a copy answers ``head(_:)``, so that planning a job downloads a file only once.
    private static let copyMilliseconds: Int64 = 60_000

    private let url: ObjectURL
    private let queue: RequestQueue
    private let files = Mutex<[(key: String, time: Int64, file: Pending<Download.File?>)]>([])

    init(_ url: ObjectURL, queue: RequestQueue) { (self.url, self.queue) = (url, queue) }

    var problem: String? { self.queue.problem }

    func name(of key: String) -> String { self.url.with(key: key).description }

    func head(_ key: String) -> Pending<ObjectVersion?> {
        self.file(key) { _, age in age < Self.copyMilliseconds }.map { $0?.version }
    }

    /// Requests the first byte of a file, unless a request is running or has left a copy that is still usable.
    private func file(_ key: String, isUsable: (ObjectVersion, _ age: Int64) -> Bool) -> Pending<Download.File?> {
        self.files.withLock { files in
            if let index = files.firstIndex(where: { $0.key == key }) {
                let known = files.remove(at: index)
                let result = known.file.result
                let file = try? result?.get()
                if result == nil
                    || file.map({ $0.copy != nil && isUsable($0.version, RequestQueue.now - known.time) }) == true
                {
                    files.append(known)
                    return known.file
                }
            }
            let (url, download) = (self.url.with(key: key), Download())
            let operation = RemoteOperation<Download.File?>(subject: "read '\(url)'", receiver: download) {
                Self.request(url, range: "bytes=0-0")
            } interpret: { _, response throws(ConnectorError) in
                if response.status == 404 || response.status == 410 { return nil }
                if response.status == 416 { return Download.File(version: ObjectVersion(key: key, byteCount: 0)) }
                try Self.check(response)
                return try download.result(response, key: key)
            }
            let file = self.queue.start(operation)
            files = files.suffix(Self.fileLimit - 1) + [(key, RequestQueue.now, file)]
            return file
        }
    }

    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        if let result = self.trivialRead(object, range: range) { return result }
        let url = self.url.with(key: object.key)
        guard !object.tag.hasPrefix(Self.copyTagPrefix) else {
            return self.file(object.key) { version, _ in version.tag == object.tag }.map {
                file throws(ConnectorError) in
                guard let copy = file?.copy, file?.version.tag == object.tag else {
                    throw RangeReceiver.changed.prefixed("cannot read '\(url)'")
                }
                return try ObjectBytes(range, of: copy)
            }
        }
        let receiver = RangeReceiver(object, range: range)
        let operation = RemoteOperation<ObjectBytes>(subject: "read '\(url)'", receiver: receiver) {
            Self.request(url, range: receiver.header)
        } interpret: { _, response throws(ConnectorError) in
            guard response.status != 416 else { throw RangeReceiver.changed }
            try Self.check(response)
            return try receiver.result()
        }
        return self.queue.start(operation)
    }

    private static func request(_ url: ObjectURL, range: String) -> Pending<OutboundRequest> {
        Pending { () throws(ConnectorError) in try OutboundRequest("GET", url.text, headers: ["range": range]) }
    }

    private static func check(_ response: OutboundResponse) throws(ConnectorError) {
        let reason = "\(response.origin) returned the status \(response.status)"
        switch response.status {
        case 200, 203, 204, 206: return
        case 401, 403: throw ObjectFailure.denied.error(reason + "; check the login, or whether the URL has expired")
        case 404, 410: throw ObjectFailure.missing.error(reason)
        default: throw response.isTransientFailure ? .transient(reason) : .permanent(reason)
        }
    }

    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        self.refuse("list", prefix)
    }
    func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion> {
        self.refuse("write", key)
    }
    func remove(_ key: String) -> Pending<Void> { self.refuse("remove", key) }
    func startUpload(_ key: String) -> Pending<ObjectUpload> { self.refuse("write", key) }
    func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String> {
        self.refuse("write", upload.key)
    }
    func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void> {
        self.refuse("write", upload.key)
    }
    func abort(_ upload: ObjectUpload) -> Pending<Void> { self.refuse("write", upload.key) }
    func uploads(prefix: String) -> Pending<[ObjectUpload]> { self.refuse("list", prefix) }

    private func refuse<Value>(_ action: String, _ key: String) -> Pending<Value> {
        let reason = "a web server supports only the reading of single files; use an s3:// URL or a local path"
        return .failure(ObjectFailure.unsupported.error("cannot \(action) '\(self.name(of: key))': \(reason)"))
    }
}

extension OutboundRequest {
    /// Creates a request, and validates its URL and headers.
    init(_ method: String, _ url: String, headers: [String: String] = [:], body: [UInt8]? = nil) throws(ConnectorError)
    {
        do throws(InvalidRequest) {
            self.init(method: method, url: try OutboundURL(url))
            for (name, value) in headers { self.headers.append(try OutboundHeader(name, value)) }
        } catch {
            throw .permanent(error.description)
        }
        self.body = body
    }
}
