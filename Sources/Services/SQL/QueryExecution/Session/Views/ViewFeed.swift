package import CatalogCore
package import Columns
internal import ConnectorKit
internal import CoreTypes
package import JobsCore
package import Pieces
internal import Platform
internal import StreamFormats
internal import StreamQuery
package import ViewSnapshots

/// One committed checkpoint of a materialized view, as the streams that read it see it.
package struct ViewVersion: Sendable {
    package let rows: ViewSnapshot
    package let fields: [Field]
    package let traits: RowTraits

    /// The watermark of the rows in milliseconds.
    package let watermark: Int64

    /// The table that the rows belong to, if they are those of a capture.
    package var part: CapturedRows?

    /// The number of that table in the capture.
    package var number = 0

    /// The stored pieces of the rows by their identities, and whether this node has a copy of them.
    package var origins: [String: PieceOrigin]?
    package var isLocal: Bool = false

    package init(_ rows: ViewSnapshot, _ fields: [Field], traits: RowTraits, watermark: Int64) {
        (self.rows, self.fields, self.traits, self.watermark) = (rows, fields, traits, watermark)
    }

    package func isSame(as other: ViewVersion) -> Bool {
        self.rows.runs.elementsEqual(other.rows.runs, by: ===)
            && (self.fields, self.traits, self.watermark) == (other.fields, other.traits, other.watermark)
            && self.number == other.number
    }
}

/// What a stream knows about a materialized view that it reads.
package struct ViewFeedState: Sendable {
    /// The checkpoint that the stream reads, with one entry for each table of a capture.
    package var versions: [ViewVersion] = []

    /// A number that rises whenever the checkpoint changes, and that is 0 until there is one.
    package var number: Int64 = 0

    /// The time of the monotonic clock at which no newer checkpoint had been committed.
    package var confirmedAt: Duration?

    /// The reason why the view may be stale or wrong.
    package var warning: String?
    package var isDropped = false

    /// The error of a row, because of which the newest checkpoint is not passed on.
    package var rowError: String?

    /// The reason why the stream has been unable to advance for a while, if another input is behind.
    package var delay: String?

    package init() {}
}

/// The checkpoints of a materialized view as they are passed to a stream.
///
/// Isolation: any thread.
package protocol ViewFeed: AnyObject, Sendable {
    var inputs: any StreamInputs { get }

    /// Returns the state for a stage whose last checkpoint has the given number.
    ///
    /// A stage that has not passed the newest barrier receives the state at which the first stage has reached it.
    func state(after checkpoint: Int64) -> ViewFeedState

    /// Replaces the function that is called when the state has changed.
    func observe(_ wake: @escaping @Sendable () -> Void)

    /// Looks for a newer checkpoint immediately, and passes it on without waiting for its turn.
    func hurry()
}

/// All views that a stream reads, which advance together.
///
/// Isolation: any thread.
package protocol StreamInputs: Sendable {
    /// Starts to pass on checkpoints; `tables` are those that the stream reads from a capture.
    ///
    /// `freshness` is nil unless the stream maintains a view.
    func begin(_ feeds: [any ViewFeed], tables: [CapturedRows], freshness: Int64?, allowsSkew: Bool)

    /// Fixes the versions that a checkpoint will have, unless another stage has reached its barrier.
    func reach(_ checkpoint: Int64)

    /// Notes that a stage could not advance to those versions.
    func disclaim(_ checkpoint: Int64)

    /// Returns the combined version of a recent checkpoint, or nil if none had been passed on.
    func version(of checkpoint: Int64) -> SourceVersion?

    /// The number of times that the versions have advanced.
    var versionCount: Int64 { get }
}

extension StreamInputTable {
    /// Creates the table by which a view reads a table of a database from a capture.
    convenience init(capturing base: StreamInputTable, feed: (any ViewFeed)?) {
        let (name, key) = (base.streaming.name, base.streaming.primaryKey.map { base.fields[$0].name })
        let part = CapturedRows(table: name, source: base.sourceSettings.texts.first ?? "", key: key, fields: [])
        self.init(capturing: base, source: ViewSource(name, RowTraits(), feed, part: part))
    }

    /// Creates the table by which a stream reads a materialized view; the feed is nil if the stream is only planned.
    convenience init(view: StoredObject, feed: (any ViewFeed)?, _ formats: StreamFormats) {
        let (fields, traits) = (view.definition.fields, view.definition.traits ?? RowTraits())
        let position = { (name: String) in fields.firstIndex { $0.name == name } }
        var streaming = StreamProperties(name: view.name, isBounded: false)
        (streaming.isView, streaming.changes) = (true, traits.onlyAppends ? .appends : .retractions)
        streaming.primaryKey = traits.key?.compactMap(position) ?? []
        streaming.viewTime = traits.timeColumn.flatMap(position).map { EventTime($0, shift: traits.timeShift) }
        self.init(view: streaming, fields, source: ViewSource(view.name, traits, feed), formats)
    }
}
