internal import CatalogCore
package import DataCore
package import DataService
package import JobsCore
internal import Platform

extension DataKey {
    init?(_ key: ObjectKey) {
        self.init(key.namespace == .secret ? CatalogRows.secretSpace : CatalogRows.space, key.text.utf8)
    }

    static let catalogHead = {
        guard let key = DataKey(CatalogRows.space, CatalogRows.headKey.utf8) else {
            preconditionFailure("the key is short enough")
        }
        return key
    }()
}

extension DataTransaction {
    /// Returns the operations that make all nodes read the SQL catalog again, if it is among the given spaces.
    package static func reloadingCatalog(ifIn spaces: some Sequence<String>) -> [Operation] {
        guard spaces.contains(where: { $0 == CatalogRows.space || $0 == CatalogRows.secretSpace }) else { return [] }
        return [.set(.catalogHead, CatalogHead(nil).row, milliseconds: nil)]
    }
}

extension DataLog {
    /// How long a starting job waits for a leader, after which it fails for lack of its secrets.
    private static var secretTimeout: Duration { .seconds(60) }

    /// Returns a job's parameters together with the current values of the secrets that its source lists.
    ///
    /// The result must stay in memory.
    package func addingSecrets(of source: [UInt8], to parameters: [String: String]) -> [String: String] {
        let keys = PinnedObjects(in: source).secrets.map { ObjectKey(.secret, $0) }.filter { DataKey($0) != nil }
        let (query, end) = (DataQuery.these(keys.compactMap { DataKey($0) }), self.now + Self.secretTimeout)
        while !keys.isEmpty, self.now < end {
            guard let rows = try? DataStore.theseRows(from: self.askAndWait(query)) else {
                self.wait(for: Wakeup(), milliseconds: 250)
                continue
            }
            let values = zip(keys, rows).compactMap { key, row in
                row.map { (PinnedObjects.parameter(key.name), String(decoding: $0.value, as: UTF8.self)) }
            }
            return parameters.merging(values) { given, _ in given }
        }
        return parameters
    }

    /// Returns a copy of a submission that can be checked or run, but must be neither stored nor shown.
    package func addingSecrets(to submission: JobSubmission) -> JobSubmission {
        var copy = submission
        let given = Dictionary(submission.parameters.map { ($0.name, $0.value) }) { $1 }
        copy.parameters = self.addingSecrets(of: copy.source, to: given).sorted { $0.key < $1.key }.map { ($0, $1) }
        return copy
    }
}
