package import ConnectorKit

/// A store whose operations finish on the caller's thread, and which derives all of them from a few primitives.
///
/// The parts of an upload are hidden objects next to its key, and an empty part 0 shows that the upload is open.
package protocol ImmediateStore: ObjectStore {
    /// Runs one operation.
    func request<Value>(_ body: () throws(ConnectorError) -> Value) -> Pending<Value>

    /// Returns the keys that start with `prefix`, in any order.
    func keys(prefix: String) throws(ConnectorError) -> [String]
    func version(of key: String) throws(ConnectorError) -> ObjectVersion?

    /// Reads a range of whichever version exists.
    func bytes(of key: String, in range: Range<Int64>) throws(ConnectorError) -> ObjectBytes

    /// Writes the chunks that `next` returns atomically, or returns nil if the condition does not hold.
    func replace(
        _ key: String,
        marker: String?,
        if condition: WriteCondition,
        next: () throws(ConnectorError) -> [UInt8]?
    ) throws(ConnectorError) -> ObjectVersion?

    func delete(_ key: String) throws(ConnectorError)
}

extension WriteCondition {
    package static let conflictReason = "another writer has created, changed or removed the object"

    package func holds(for version: ObjectVersion?) -> Bool {
        self == .always || self == (version.map { .matching(tag: $0.tag) } ?? .absent)
    }
}

extension ImmediateStore {
    package static var hiddenMark: String { ".weir-upload." }

    package var problem: String? { nil }

    package func list(prefix: String, isRecursive: Bool, after token: String?) -> Pending<ObjectPage> {
        self.request { () throws(ConnectorError) in
            var page = ObjectPage()
            let keys = try self.keys(prefix: prefix).sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
            for key in keys where !key.contains(Self.hiddenMark) {
                if !isRecursive, let slash = key.utf8.dropFirst(prefix.utf8.count).firstIndex(of: UInt8(ascii: "/")) {
                    let folder = String(decoding: key.utf8[...slash], as: UTF8.self)
                    if page.folders.last?.utf8.elementsEqual(folder.utf8) != true { page.folders.append(folder) }
                } else if var version = try self.version(of: key) {
                    version.marker = nil
                    page.objects.append(version)
                }
            }
            return page
        }
    }

    package func head(_ key: String) -> Pending<ObjectVersion?> {
        self.request { () throws(ConnectorError) in try self.version(of: key) }
    }

    package func read(_ object: ObjectVersion, range: Range<Int64>) -> Pending<ObjectBytes> {
        if let result = self.trivialRead(object, range: range) { return result }
        return self.request { () throws(ConnectorError) in
            try self.checkUnchanged(object)
            let bytes = try self.bytes(of: object.key, in: range)
            try self.checkUnchanged(object)
            return bytes
        }
    }

    private func checkUnchanged(_ object: ObjectVersion) throws(ConnectorError) {
        let prefix = "cannot read '\(self.name(of: object.key))': "
        guard let current = try self.version(of: object.key) else {
            throw ObjectFailure.missing.error(prefix + "it does not exist")
        }
        guard current.byteCount == object.byteCount, object.tag.isEmpty || current.tag == object.tag else {
            throw ObjectFailure.changed.error(prefix + object.mismatchReason)
        }
    }

    package func put(_ key: String, _ bytes: [UInt8], if condition: WriteCondition) -> Pending<ObjectVersion> {
        self.request { () throws(ConnectorError) in try self.write(key, bytes, if: condition) }
    }

    private func write(
        _ key: String,
        _ bytes: [UInt8],
        if condition: WriteCondition
    ) throws(ConnectorError) -> ObjectVersion {
        var rest: [UInt8]? = bytes
        guard let version = try self.replace(key, marker: nil, if: condition, next: { rest.take() }) else {
            throw self.conflict(key)
        }
        return version
    }

    private func conflict(_ key: String) -> ConnectorError {
        ObjectFailure.conflict.error("cannot write '\(self.name(of: key))': \(WriteCondition.conflictReason)")
    }

    package func remove(_ key: String) -> Pending<Void> {
        self.request { () throws(ConnectorError) in try self.delete(key) }
    }

    // MARK: Uploads

    private func prefix(of upload: ObjectUpload) -> String { "\(upload.key)\(Self.hiddenMark)\(upload.id)." }

    private func part(_ number: Int, of upload: ObjectUpload) throws(ConnectorError) -> [UInt8] {
        guard let part = try self.version(of: self.prefix(of: upload) + "\(number)") else {
            throw ObjectFailure.missing.error(
                "cannot write '\(self.name(of: upload.key))': the upload no longer exists"
            )
        }
        return try self.bytes(of: part.key, in: 0..<part.byteCount).array
    }

    /// Returns the size and the FNV-1a hash of a part.
    package static func tag(ofPart bytes: [UInt8]) -> String {
        "\(bytes.count)-\(bytes.reduce(UInt64(0xCBF2_9CE4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 })"
    }

    package func startUpload(_ key: String) -> Pending<ObjectUpload> {
        let upload = ObjectUpload(key: key, id: ObjectUpload.randomText(), marker: ObjectUpload.randomText())
        return self.put(self.prefix(of: upload) + "0", [], if: .always).map { _ in upload }
    }

    package func putPart(_ number: Int, of upload: ObjectUpload, _ bytes: [UInt8]) -> Pending<String> {
        self.request { () throws(ConnectorError) in
            _ = try self.part(0, of: upload)
            _ = try self.write(self.prefix(of: upload) + "\(number)", bytes, if: .always)
            return Self.tag(ofPart: bytes)
        }
    }

    package func complete(_ upload: ObjectUpload, if condition: WriteCondition) -> Pending<Void> {
        self.request { () throws(ConnectorError) in
            if try !self.isCompleted(upload) {
                var numbers = (0...upload.parts.count).makeIterator()
                let version = try self.replace(upload.key, marker: upload.marker, if: condition) {
                    () throws(ConnectorError) in
                    guard let number = numbers.next() else { return nil }
                    return try self.part(number, of: upload)
                }
                guard version != nil else { throw self.conflict(upload.key) }
            }
            try self.discard(upload)
        }
    }

    /// Compares the marker, or the content if the store keeps no marker.
    private func isCompleted(_ upload: ObjectUpload) throws(ConnectorError) -> Bool {
        guard let version = try self.version(of: upload.key) else { return false }
        if let marker = version.marker { return marker == upload.marker }
        var offset: Int64 = 0
        for tag in upload.parts {
            guard let count = Int64(tag.prefix(while: \.isNumber)), count <= version.byteCount - offset,
                try Self.tag(ofPart: self.bytes(of: upload.key, in: offset..<offset + count).array) == tag
            else { return false }
            offset += count
        }
        return offset == version.byteCount
    }

    package func abort(_ upload: ObjectUpload) -> Pending<Void> {
        self.request { () throws(ConnectorError) in try self.discard(upload) }
    }

    func discard(_ upload: ObjectUpload) throws(ConnectorError) {
        for key in try self.keys(prefix: self.prefix(of: upload)).sorted(by: >) { try self.delete(key) }
    }

    package func uploads(prefix: String) -> Pending<[ObjectUpload]> {
        self.request { () throws(ConnectorError) in try self.openUploads(prefix: prefix) }
    }

    func openUploads(prefix: String) throws(ConnectorError) -> [ObjectUpload] {
        try self.keys(prefix: prefix).sorted().compactMap { key -> ObjectUpload? in
            guard key.hasSuffix(".0"), let mark = key.firstRange(of: Self.hiddenMark) else { return nil }
            return ObjectUpload(key: String(key[..<mark.lowerBound]), id: String(key[mark.upperBound...].dropLast(2)))
        }
    }
}
