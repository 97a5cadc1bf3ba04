import HTTPTypes
import Hummingbird
import RaftKV

/// A request's preconditions on a key's version: the `If-Match` and `If-None-Match` headers (RFC 9110 §13.1).
struct Preconditions: Equatable {
    /// A set of versions, identified by their `ETag`s.
    enum Versions: Equatable {
        /// `*`, which matches any existing version.
        case any
        case these([EntityTag])
    }

    struct EntityTag: Equatable {
        let text: String
        let isWeak: Bool

        /// The version, or nil if the tag is not a version number.
        var version: UInt64? { UInt64(self.text) }
    }

    /// The result of evaluating the conditions for a read.
    enum Verdict: Equatable {
        case holds
        case failed
        /// The client already has this version.
        case unchanged
    }

    private let match: Versions?
    private let noneMatch: Versions?

    init(_ headers: HTTPFields) throws(Problem) {
        self.match = try Self.versions(headers[.ifMatch], in: "If-Match")
        self.noneMatch = try Self.versions(headers[.ifNoneMatch], in: "If-None-Match")
    }

    private static func versions(_ text: String?, in header: String) throws(Problem) -> Versions? {
        guard let text else { return nil }
        if text.filter({ $0 != " " }) == "*" { return .any }
        guard let tags = EntityTag.list(text) else {
            throw Problem(
                .badRequest,
                "invalid \(header) header '\(text)': it must be * or a list of ETags, such as \"7\""
            )
        }
        return .these(tags)
    }

    // MARK: Evaluation

    /// Evaluates the conditions.
    ///
    /// `version` is the key's version, or nil if the key does not exist.
    func verdict(for version: UInt64?) -> Verdict {
        guard self.match?.include(version, evenWeakly: false) ?? true else { return .failed }
        return self.noneMatch?.include(version, evenWeakly: true) ?? false ? .unchanged : .holds
    }

    /// Whether `If-None-Match` lists a non-zero version, meaning that the client has already seen a value for the key.
    var namesKnownVersion: Bool {
        if case .these(let tags)? = self.noneMatch { tags.contains { $0.version != 0 } } else { false }
    }

    /// The equivalent condition for a key-value command, or nil if the key's current version is needed to determine it.
    var condition: KeyValueCommand.Condition? {
        switch (self.match, self.noneMatch) {
        case (nil, nil): return KeyValueCommand.Condition.none
        case (nil, .any): return .isAbsent
        case (.any, nil): return .isPresent
        case (.these(let tags), nil):
            guard tags.count == 1, !tags[0].isWeak, let version = tags[0].version else { return nil }
            return .hasVersion(version)
        default: return nil
        }
    }

    /// Returns the equivalent condition for a key-value command, given the key's current value and version.
    ///
    /// If the key changes before the command runs, the command fails as if the precondition had failed.
    func condition(for item: KeyValueStore.Item?) -> KeyValueCommand.Condition {
        guard self.verdict(for: item?.version) == .holds else { return .neverHolds }
        return item.map { .hasVersion($0.version) } ?? .isAbsent
    }
}

extension KeyValueCommand.Condition {
    /// A condition that always fails, because it requires an impossible version.
    ///
    /// A command with this condition changes nothing and reports the current version.
    static let neverHolds = Self.hasVersion(.max)
}

extension Preconditions.Versions {
    /// Returns whether the set contains the given version.
    ///
    /// Weak tags match only for `If-None-Match` (RFC 9110 §8.8.3.2).
    fileprivate func include(_ version: UInt64?, evenWeakly: Bool) -> Bool {
        guard let version else { return false }
        return switch self {
        case .any: true
        case .these(let tags): tags.contains { $0.version == version && (evenWeakly || !$0.isWeak) }
        }
    }
}

extension Preconditions.EntityTag {
    /// Parses a list of tags, in which numbers may be unquoted.
    ///
    /// Returns nil if the list is malformed.
    fileprivate static func list(_ text: String) -> [Self]? {
        var tags: [Self] = []
        var rest = text.utf8[...]
        while true {
            rest = rest.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") || $0 == UInt8(ascii: ",") }
            if rest.isEmpty { return tags.isEmpty ? nil : tags }
            let isWeak = rest.starts(with: "W/\"".utf8)
            if isWeak { rest = rest.dropFirst(2) }
            if rest.first == UInt8(ascii: "\"") {
                rest = rest.dropFirst()
                guard let end = rest.firstIndex(of: UInt8(ascii: "\"")) else { return nil }
                tags.append(Self(text: String(decoding: rest[..<end], as: UTF8.self), isWeak: isWeak))
                rest = rest[end...].dropFirst()
            } else {
                let digits = rest.prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
                guard !digits.isEmpty else { return nil }
                tags.append(Self(text: String(decoding: digits, as: UTF8.self), isWeak: false))
                rest = rest[digits.endIndex...]
            }
            rest = rest.drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
            guard rest.isEmpty || rest.first == UInt8(ascii: ",") else { return nil }
        }
    }
}
