internal import ConnectorKit
internal import HTTPCore
internal import Locks
internal import ObjectStorage

extension S3Store: ObjectStore {
    /// The maximum number of pages of open uploads, beyond which their listing fails.
    private static let uploadPageLimit = 200

    /// The size that an error document may have even if the object must be smaller.
    private static let errorBytesLimit = 64 << 10

    var problem: String? { self.queue.problem }

    func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        var query = ["list-type": "2", "encoding-type": "url", "prefix": prefix]
        (query["delimiter"], query["continuation-token"]) = (isRecursive ? nil : "/", token)
        return self.send(Request(method: "GET", key: prefix, query: query, isListing: true), to: "list") { response in
            let page = response.document("ListBucketResult").flatMap { ObjectPage($0, prefix: prefix) }
            return token != nil && page?.next == token ? nil : page
        }
    }

    func head(_ key: String) -> Pending<ObjectVersion?> {
        guard !key.isEmpty else { return .success(nil) }
        let request = Request(method: "HEAD", key: key)
        let first = self.send(request, to: "read") { $0.isTransientFailure ? nil : $0 }
        return first.then { outcome throws(ConnectorError) -> Pending<ObjectVersion?> in
            let response = try outcome.get()
            if let version = response.wholeVersion(of: key) { return .success(version) }
            if response.status == 404, self.state.withLock({ $0.isKnownToExist }) { return .success(nil) }
            // The response to a HEAD request has no body, so only a GET request reveals the cause.
            let probe = self.send(Request(method: "GET", key: key, headers: ["range": "bytes=0-0"]), to: "read") {
                self.isMissingKey($0) ? false : $0.isSuccess || $0.status == 416 ? true : nil as Bool?
            }
            return probe.then { exists throws(ConnectorError) -> Pending<ObjectVersion?> in
                guard try exists.get() else { return .success(nil) }
                return self.send(request, to: "read") { response -> ObjectVersion?? in
                    response.status == 404 ? .some(nil) : response.wholeVersion(of: key).map { .some($0) }
                }
            }
        }
    }

    private func isMissingKey(_ response: OutboundResponse) -> Bool {
        guard response.status == 404, ServiceFailure(response, secrets: []).code == "NoSuchKey" else { return false }
        self.state.withLock { $0.isKnownToExist = true }
        return true
    }

    func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        if let result = self.trivialRead(object, range: range) { return result }
        let receiver = RangeReceiver(object, range: range)
        return self.send(Request(method: "GET", key: object.key, receiver: receiver), to: "read") {
            response throws(ConnectorError) in
            guard response.status != 412, response.status != 416 else {
                throw ObjectFailure.changed.error(object.mismatchReason)
            }
            return response.isSuccess ? try receiver.result() : nil
        }
    }

    func get(_ key: String, bytesLimit: Int) -> Pending<StoredObject?> {
        let request = Request(method: "GET", key: key, responseBytesLimit: max(bytesLimit, Self.errorBytesLimit))
        return self.send(request, to: "read") { response throws(ConnectorError) -> StoredObject?? in
            guard response.status == 200 else { return self.isMissingKey(response) ? .some(nil) : .none }
            guard response.body.count <= bytesLimit else { throw .permanent("it is larger than \(bytesLimit) bytes") }
            return StoredObject(
                version: response.version(of: key, byteCount: Int64(response.body.count)),
                bytes: response.body
            )
        }
    }

    func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion> {
        let (marker, byteCount) = (ObjectUpload.randomText(), Int64(bytes.count))
        var request = Request(method: "PUT", key: key, headers: condition.headers, body: bytes)
        request.headers[Self.markerHeader] = marker
        let write = self.send(request, to: "write") { response throws(ConnectorError) -> ObjectVersion? in
            guard !self.isMissingKey(response) else {
                throw ObjectFailure.conflict.error(WriteCondition.conflictReason)
            }
            return response.isSuccess && !response.tag.isEmpty ? response.version(of: key, byteCount: byteCount) : nil
        }
        return write.then { outcome throws(ConnectorError) -> Pending<ObjectVersion> in
            guard case .failure(let error) = outcome, error.objectFailure == .conflict else {
                return .success(try outcome.get())
            }
            return self.version(of: key, marker: marker, orThrow: error)
        }
    }

    /// Finds out whether a refused write had already taken effect in an attempt whose response was lost.
    private func version(of key: String, marker: String, orThrow error: ConnectorError) -> Pending<ObjectVersion> {
        self.head(key).map { version throws(ConnectorError) in
            guard let version, version.marker == marker else { throw error }
            return version
        }
    }

    func remove(_ key: String) -> Pending<Void> {
        self.send(Request(method: "DELETE", key: key), to: "remove") {
            $0.isSuccess || self.isMissingKey($0) ? () : nil
        }
    }

    func startUpload(_ key: String) -> Pending<ObjectUpload> {
        let marker = ObjectUpload.randomText()
        return self.send(
            Request(method: "POST", key: key, query: ["uploads": ""], headers: [Self.markerHeader: marker]),
            to: "write"
        ) {
            $0.document("InitiateMultipartUploadResult")?["UploadId"].map {
                ObjectUpload(key: key, id: $0, marker: marker)
            }
        }
    }

    func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String> {
        guard number <= ObjectUpload.partLimit else {
            let reason = "an object has at most \(ObjectUpload.partLimit) parts; write more files"
            return .failure(.permanent("cannot write '\(self.name(of: upload.key))': \(reason)"))
        }
        let query = ["partNumber": "\(number)", "uploadId": upload.id]
        return self.send(Request(method: "PUT", key: upload.key, query: query, body: bytes), to: "write") {
            $0.isSuccess && !$0.tag.isEmpty ? $0.tag : nil
        }
    }

    func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void> {
        let parts = upload.parts.enumerated().map {
            "<Part><PartNumber>\($0.offset + 1)</PartNumber><ETag>\"\(XMLElement.escaped($0.element))\"</ETag></Part>"
        }
        var request = Request(
            method: "POST",
            key: upload.key,
            query: ["uploadId": upload.id],
            headers: condition.headers
        )
        request.headers["content-type"] = "application/xml"
        request.body = Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
        // The server sends the status 200 before it has finished, and reports a later failure in the body.
        let completion = self.send(request, to: "complete") { $0.document("CompleteMultipartUploadResult") }
        return completion.then { outcome throws(ConnectorError) -> Pending<Void> in
            guard case .failure(let error) = outcome else { return .success(()) }
            guard error.retry == .never else { throw error }
            return self.version(of: upload.key, marker: upload.marker, orThrow: error).map { _ in () }
        }
    }

    func abort(_ upload: ObjectUpload) -> Pending<Void> {
        // Without an ID, the request could remove the object itself.
        guard !upload.id.isEmpty else { return .success(()) }
        return self.send(
            Request(method: "DELETE", key: upload.key, query: ["uploadId": upload.id]),
            to: "abort the upload of"
        ) {
            $0.isSuccess || $0.status == 404 ? () : nil
        }
    }

    func uploads(prefix: String) -> Pending<[ObjectUpload]> { self.uploads(prefix: prefix, markers: [:], pages: []) }

    private func uploads(prefix: String, markers: [String: String], pages: [[ObjectUpload]]) -> Pending<[ObjectUpload]>
    {
        // SeaweedFS confirms encoding-type here without applying it, so it is not requested.
        let query = markers.merging(["uploads": "", "prefix": prefix]) { $1 }
        let page = self.send(
            Request(method: "GET", key: prefix, query: query, isListing: true),
            to: "list the uploads of"
        ) {
            response throws(ConnectorError) -> XMLElement? in
            guard pages.count < Self.uploadPageLimit else {
                throw .permanent("there are too many; abort them with a lifecycle rule")
            }
            return response.document("ListMultipartUploadsResult")
        }
        return page.then { outcome throws(ConnectorError) -> Pending<[ObjectUpload]> in
            let document = try outcome.get()
            let found = document.children.compactMap { entry -> ObjectUpload? in
                guard let key = entry["Key"], let id = entry["UploadId"], key.utf8.starts(with: prefix.utf8) else {
                    return nil
                }
                return ObjectUpload(key: key, id: id)
            }
            guard document["IsTruncated"] == "true" else { return .success(Array(pages.joined()) + found) }
            let next = ["key-marker": document["NextKeyMarker"], "upload-id-marker": document["NextUploadIdMarker"]]
            return self.uploads(prefix: prefix, markers: next.compactMapValues { $0 }, pages: pages + [found])
        }
    }
}

extension WriteCondition {
    fileprivate var headers: [String: String] {
        switch self {
        case .always: [:]
        case .absent: ["if-none-match": "*"]
        case .matching(let tag): ["if-match": "\"\(tag)\""]
        }
    }
}

extension OutboundResponse {
    /// Returns the body of a successful response if it is a document with the given root.
    fileprivate func document(_ name: String) -> XMLElement? {
        guard self.isSuccess, let root = XMLElement(parsing: self.body), root.name == name else { return nil }
        return root
    }

    fileprivate func wholeVersion(of key: String) -> ObjectVersion? {
        guard self.status == 200, let length = self.contentLength, length <= ObjectVersion.bytesLimit else {
            return nil
        }
        return self.version(of: key, byteCount: length)
    }
}
