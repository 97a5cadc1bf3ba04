internal import ClusterCore
internal import WireFormat

/// The outcomes of recent requests, retained so that retries are not executed again.
struct RememberedOutcomes: Sendable {
    private struct Entry {
        let outcome: KeyValueOutcome
        let fingerprint: RequestFingerprint?
    }

    private var entries: [IdempotencyKey: Entry] = [:]

    /// A map from the idempotency key in each fingerprint to the request that first used that key.
    private var owners: [IdempotencyKey: IdempotencyKey] = [:]

    /// The requests in order of arrival.
    ///
    /// The array is used as a ring buffer once it is full.
    private var order: [IdempotencyKey] = []
    private var oldest = 0

    /// Whether any entry has a fingerprint.
    ///
    /// Earlier releases cannot read a snapshot with fingerprints.
    var hasFingerprints: Bool { !self.owners.isEmpty }

    /// Returns the stored outcome of a duplicate request, or nil if the request is new.
    subscript(request: IdempotencyKey, fingerprint: RequestFingerprint? = nil) -> KeyValueOutcome? {
        guard let fingerprint, let entry = self.owners[fingerprint.key].flatMap({ self.entries[$0] }) else {
            return self.entries[request]?.outcome
        }
        return entry.fingerprint == fingerprint ? entry.outcome : .keyReused
    }

    mutating func add(
        _ outcome: KeyValueOutcome,
        for request: IdempotencyKey,
        fingerprint: RequestFingerprint? = nil,
        limit: Int
    ) {
        if self.order.count < limit {
            self.order.append(request)
        } else {
            let evicted = self.entries.removeValue(forKey: self.order[self.oldest])
            if let key = evicted?.fingerprint?.key { self.owners[key] = nil }
            self.order[self.oldest] = request
            self.oldest = (self.oldest + 1) % limit
        }
        self.entries[request] = Entry(outcome: outcome, fingerprint: fingerprint)
        if let fingerprint { self.owners[fingerprint.key] = request }
    }

    /// Writes the entries, oldest first.
    ///
    /// If ``hasFingerprints`` is true, each entry includes a flag and an optional fingerprint.
    func append(to writer: inout ByteWriter) {
        for place in self.order.indices {
            let request = self.order[(self.oldest + place) % self.order.count]
            let entry = self.entries[request]
            request.append(to: &writer)
            writer.append((entry?.outcome ?? .unreadable).encoded)
            guard self.hasFingerprints else { continue }
            writer.append(entry?.fingerprint == nil ? 0 : 1 as UInt8)
            entry?.fingerprint?.append(to: &writer)
        }
    }

    mutating func restore(_ reader: inout ByteReader, hasFingerprints: Bool, limit: Int) -> Bool {
        self = RememberedOutcomes()
        while reader.count > 0 {
            guard let request = IdempotencyKey(&reader), let outcome = KeyValueOutcome(&reader),
                self.order.count < limit, let flag = hasFingerprints ? reader.read(UInt8.self) : 0
            else { return false }
            let fingerprint = flag == 1 ? RequestFingerprint(&reader) : nil
            guard flag == 0 || fingerprint != nil else { return false }
            self.add(outcome, for: request, fingerprint: fingerprint, limit: limit)
        }
        return true
    }
}
