/// A result of any timed query.
///
/// Its key and time identify it, together with its sum in a join.
struct TimedRow: Hashable, Codable {
    var k: String
    var ts: Int64
    var n: Int64?
    var s: Int64?
}

/// A stream that depends on event time, in both languages and as a batch computation.
enum TimedQuery: CaseIterable {
    case tumbling, sliding, session, duplicates, join, unmatched, ordered
    case timers, merged, pattern, absence, versions, actors, flowJoin, counted, frequent

    static let inSQL: [Self] = [.tumbling, .sliding, .session, .duplicates, .join, .unmatched, .ordered]
    /// The length of every interval that is not a window, which is odd so that no record is at its end.
    static let span: Int64 = 1_501

    var isWindow: Bool { [.tumbling, .sliding, .session, .frequent].contains(self) }
    /// Whether the results are determined only for the input that is stored at the start.
    var needsBacklog: Bool { [.merged, .counted].contains(self) }
    /// Whether a late record never stops the stream under the default policy.
    var correctsResults: Bool { [.tumbling, .sliding, .duplicates, .join, .flowJoin, .frequent].contains(self) }

    /// Returns a program that reads a topic whose field `time` is the event time.
    func lisp(from input: String, time: String, to output: String, options: String) -> String {
        let sink = #"(model-topic "\#(output)" :format 'json :exactly-once true)"#
        let (left, right) = (#"(model-topic "\#(input)" :format 'json)"#, #"(model-topic "right" :format 'json)"#)
        guard self != .actors else {
            return """
                (define rows (distributed-queue "rows"))
                (define-distributed-actor counter :placement 'keyed :state 0
                  (receive ((add k ts id) (become (inc state)) (enqueue! rows {:k k :ts ts :n (inc state) :s id}))))
                (define-stream-processor main :source \(left) :time :ts :sink counter \(options)
                  (process :k :order 'time (on-event (lambda (e) (emit ['add key (event-time) (get e :id)])))))
                (define-stream-processor copy :source rows :sink \(sink) (filter :k))
                (submit-job main)
                (submit-job copy)
                """
        }
        guard self != .unmatched, self != .flowJoin else {
            let (kind, time) =
                self == .unmatched ? ("anti-join", "") : ("join", "(lambda (a b) (assoc a :ts (get b :ts)))")
            return """
                (define-dataflow main
                  (source a \(left) :time :ts \(options)) (source b \(right) :time :ts \(options))
                  (flow c (\(kind) (a :k) (b :k) :to "\(Self.span) ms" \(time))
                    (map (lambda (e) {:k (get e :k) :ts (get e :ts) :s (get e :id)})))
                  (sink c \(sink)))
                """
        }
        guard self != .frequent else {
            return """
                (define-dataflow main (source a \(left) :time :ts \(options))
                  (flow c a \(Self.tumbling.steps) (filter (lambda (row) (> (get row :n) 1))))
                  (sink c \(sink)))
                """
        }
        return """
            \(self == .versions ? "(define rows (table \(right) :key :k :valid-from :ts))" : "")
            (define-stream-processor main :source \(self == .join ? "(union :a \(left) :b \(right))" : left)
              :time :\(time) :sink \(sink) \(options)
              \(self.steps))
            """
    }

    private var steps: String {
        let group = "(group-by :k (aggregate :n (count) :s (sum :id)))"
        let count = "(set-state (inc (or state 0)))"
        let numbered = "(on-event (lambda (e) \(count) (emit {:k key :ts (event-time) :n (state) :s (get e :id)})))"
        return switch self {
        case .tumbling: #"(window (tumbling-window "2 s") \#(group))"#
        case .sliding: #"(window (sliding-window "6 s" "2 s") \#(group))"#
        case .session: #"(window (session-window "\#(Self.span) ms") \#(group))"#
        case .duplicates:
            #"(deduplicate :id :within "1 s") (map (lambda (e) {:k (get e :k) :ts (get e :ts) :s (get e :id)}))"#
        case .join:
            """
            (join (:a :k) (:b :k) :to "\(Self.span) ms" (lambda (a b) {:k (get a :k) :ts (get b :ts) :s (get a :id)}))
            """
        case .ordered: "(process :k :order 'time \(numbered))"
        case .merged: "(process :k \(numbered))"
        case .timers:
            """
            (process :k :order 'time
              (on-event (lambda (e) \(count) (set-timer (+ (event-time) \(Self.span)) :quiet)))
              (on-timer (lambda (time) (emit {:k key :ts time :n state}))))
            """
        case .pattern:
            """
            (pattern :k :within "\(2 * Self.span + 1) ms" (step :no :no :times 2) (step :yes (lambda (e) (not (get e :no)))))
            (map (lambda ({:no no :yes yes}) {:k (get yes :k) :ts (get yes :ts) :s (get (first no) :id)}))
            """
        case .absence:
            """
            (pattern :k :within "\(Self.span) ms" (step :last (lambda (e) true)) (without (lambda (e) true)))
            (map (lambda ({:last e}) {:k (get e :k) :ts (+ (get e :ts) \(Self.span)) :s (get e :id)}))
            """
        case .versions:
            "(map (lambda (e) {:k (get e :k) :ts (get e :ts) :s (get (lookup rows (get e :k) {}) :id)}))"
        case .counted: "(window (count-window 3) \(group))"
        case .unmatched, .actors, .flowJoin, .frequent: ""
        }
    }

    func sql(from input: String, time: String, to output: String) -> String {
        let span = "INTERVAL '\(Self.span) ms'"
        let match = "b ON a.k = b.k AND b.t BETWEEN a.t AND a.t + \(span)"
        func group(_ window: String) -> String {
            "k, epoch_ms(window_end), count(*), sum(id) FROM \(window) GROUP BY k, window_start, window_end"
        }
        let query =
            switch self {
            case .sliding: group("hop(a, t, INTERVAL '2 s', INTERVAL '6 s')")
            case .session: group("session(a PARTITION BY k, t, \(span))")
            case .duplicates: "k, ts, NULL, id FROM a QUALIFY row_number() OVER (PARTITION BY id ORDER BY t) = 1"
            case .join: "a.k, b.ts, NULL, a.id FROM a JOIN \(match)"
            case .unmatched: "a.k, a.ts, NULL, a.id FROM a LEFT JOIN \(match) WHERE b.id IS NULL"
            case .ordered: "k, ts, count(*) OVER (PARTITION BY k ORDER BY t), id FROM a"
            default: group("tumble(a, t, INTERVAL '2 s')")
            }
        let tables = [("a", input), ("b", "right")].map { name, topic in
            """
            CREATE TABLE \(name) (id BIGINT, k TEXT, "\(time)" BIGINT, t AS to_timestamp_ltz("\(time)", 3),
              WATERMARK FOR t AS t - INTERVAL '2 s') WITH (connector = 'model-topic', topic = '\(topic)', format = 'json');

            """
        }
        return tables.joined() + """
            CREATE TABLE o (k TEXT, ts BIGINT, n BIGINT, s BIGINT)
              WITH (connector = 'model-topic', topic = '\(output)', format = 'json', exactly_once = true);
            INSERT INTO o SELECT \(query);
            """
    }
}
