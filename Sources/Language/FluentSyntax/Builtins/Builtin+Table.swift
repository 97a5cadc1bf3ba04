extension Builtin {
    private typealias Row = BuiltinDefinition

    /// The definition of each builtin, indexed by its raw value.
    static let definitions: [BuiltinDefinition] = Self.allCases.map(\.row)

    /// The builtin's table row: names, argument count, argument names, handler, effects, context and journaling.
    ///
    /// The switch has no `default` and a row has no default values, so an incomplete definition does not compile.
    private var row: Row {
        switch self {
        // Pure functions
        case .add: .pure("+", 0..., "number…")
        case .subtract: .pure("-", 1..., "number number…")
        case .multiply: .pure("*", 0..., "number…")
        case .divide: .pure("/", 1..., "number number…")
        case .quotient: .pure("quot", 2...2, "integer integer")
        case .remainder: .pure("rem", 2...2, "integer integer")
        case .modulo: .pure("mod", 2...2, "integer integer")
        case .increment: .pure("inc", 1...2, "number [amount]")
        case .decrement: .pure("dec", 1...2, "number [amount]")
        case .absolute: .pure("abs", 1...1, "number")
        case .floor: .pure("floor", 1...1, "number")
        case .ceiling: .pure("ceil", 1...1, "number")
        case .round: .pure("round", 1...2, "number [digits]")
        case .squareRoot: .pure("sqrt", 1...1, "number")
        case .power: .pure("pow", 2...2, "number exponent")
        case .equal: .pure("=", 1..., "value value…")
        case .notEqual: .pure("not= !=", 2...2, "value value")
        case .less: .pure("<", 1..., "value value…")
        case .lessOrEqual: .pure("<=", 1..., "value value…")
        case .greater: .pure(">", 1..., "value value…")
        case .greaterOrEqual: .pure(">=", 1..., "value value…")
        case .not: .pure("not", 1...1, "value")
        case .isNil: .pure("nil?", 1...1, "value")
        case .isEmpty: .pure("empty?", 1...1, "list")
        case .isString: .pure("string?", 1...1, "value")
        case .isNumber: .pure("number?", 1...1, "value")
        case .isInteger: .pure("integer?", 1...1, "value")
        case .isFloat: .pure("float?", 1...1, "value")
        case .isBoolean: .pure("boolean?", 1...1, "value")
        case .isList: .pure("list?", 1...1, "value")
        case .isMap: .pure("map?", 1...1, "value")
        case .isSet: .pure("set?", 1...1, "value")
        case .isKeyword: .pure("keyword?", 1...1, "value")
        case .isSymbol: .pure("symbol?", 1...1, "value")
        case .isFunction: .pure("function?", 1...1, "value")
        case .str: .pure("str", 0..., "value…")
        case .split: .pure("split string-split", 2...2, "text separator")
        case .join: .pure("join string-join", 1...2, "[separator] list")
        case .trim: .pure("trim string-trim", 1...1, "text")
        case .lower: .pure("lower string-downcase string-lower lower-case", 1...1, "text")
        case .upper: .pure("upper string-upcase string-upper upper-case", 1...1, "text")
        case .replace: .pure("replace string-replace", 3...3, "text pattern replacement")
        case .startsWith: .pure("starts-with? string-starts-with? string-starts-with", 2...2, "text part")
        case .endsWith: .pure("ends-with? string-ends-with? string-ends-with", 2...2, "text part")
        case .substring: .pure("substring string-substring", 2...3, "text start [end]")
        case .reMatch: .pure("re-match", 2...2, "pattern text")
        case .reFindAll: .pure("re-find-all", 2...2, "pattern text")
        case .format: .pure("format", 1..., "template value…")
        case .parseInt: .pure("parse-int string->number", 1...2, "text [default]")
        case .parseFloat: .pure("parse-float", 1...2, "text [default]")
        case .keyword: .pure("keyword", 1...1, "name")
        case .symbol: .pure("symbol", 1...1, "name")
        case .name: .pure("name", 1...1, "name")
        case .getIn: .pure("get-in", 2...3, "map keys [default]")
        case .assoc: .pure("assoc map-set", 3..., "map key value…")
        case .dissoc: .pure("dissoc map-remove", 2..., "map key…")
        case .update: .pure("update", 3..., "map key function argument…")
        case .vals: .pure("vals map-values", 1...1, "map")
        case .merge: .pure("merge map-merge", 0..., "map…")
        case .set: .pure("set", 0...1, "[list]")
        case .conj: .pure("conj", 2..., "collection value…")
        case .list: .pure("list", 0..., "value…")
        case .count: .pure("count length list-length string-length map-size", 1...1, "list")
        case .first: .pure("first car", 1...1, "list")
        case .rest: .pure("rest cdr", 1...1, "list")
        case .last: .pure("last", 1...1, "list")
        case .nth: .pure("nth list-ref", 2...3, "list index [default]")
        case .take: .pure("take", 2...2, "count list")
        case .drop: .pure("drop", 2...2, "count list")
        case .concat: .pure("concat list-append", 0..., "list…")
        case .append: .pure("append", 2..., "list value…")
        case .cons: .pure("cons", 2...2, "value list")
        case .reverse: .pure("reverse", 1...1, "list")
        case .sort: .pure("sort", 1...2, "[order] list")
        case .sortBy: .pure("sort-by", 2...3, "function [order] list")
        case .distinct: .pure("distinct", 1...1, "list")
        case .range: .pure("range", 1...3, "[start] end [step]")
        case .map: .pure("map", 2...2, "function list")
        case .filter: .pure("filter", 2...2, "function list")
        case .reduce: .pure("reduce", 2...3, "function [initial] list")
        case .fold: .pure("fold", 3...3, "function initial list")
        case .flatMap: .pure("flat-map", 2...2, "function list")
        case .groupBy: .pure("group-by", 2...2, "function list")
        case .zip: .pure("zip", 2...2, "list list")
        case .any: .pure("any?", 2...2, "function list")
        case .all: .pure("all?", 2...2, "function list")
        case .forEachCall: .pure("for-each", 2...2, "function list")
        case .apply: .pure("apply", 2...2, "function arguments")
        case .sum: .pure("sum", 1...1, "values")
        case .min: .pure("min", 1..., "values…")
        case .max: .pure("max", 1..., "values…")
        case .mean: .pure("mean", 1...1, "values")
        case .countDistinct: .pure("count-distinct", 1...1, "values")
        case .quantile: .pure("quantile", 2...2, "fraction values")
        case .median: .pure("median", 1...1, "values")
        case .parseJSON: .pure("parse-json", 1...1, "text")
        case .toJSON: .pure("to-json", 1...1, "value")
        case .parseTime: .pure("parse-time", 1...3, "text [pattern] [zone]")
        case .formatTime: .pure("format-time", 1...3, "time [pattern] [zone]")
        case .hash: .pure("hash", 1...1, "value")
        case .unicodeNormalize: .pure("unicode-normalize", 1...2, "text [form]")
        case .isPermanentFailure: .pure("permanent-failure?", 1...1, "error")
        case .second: .pure("second", 1...1, "list")
        case .frequencies: .pure("frequencies", 1...1, "list")
        case .fnil: .pure("fnil", 2..., "function default…")
        case .addTime: .pure("add-time", 3...4, "time amount unit [zone]")
        case .truncateTime: .pure("truncate-time", 2...3, "time unit [zone]")
        case .logarithm: .pure("log", 1...1, "number")
        case .decimalLogarithm: .pure("log10", 1...1, "number")
        case .exponential: .pure("exp", 1...1, "number")
        case .sine: .pure("sin", 1...1, "radians")
        case .cosine: .pure("cos", 1...1, "radians")
        case .tangent: .pure("tan", 1...1, "radians")
        case .arcSine: .pure("asin", 1...1, "number")
        case .arcCosine: .pure("acos", 1...1, "number")
        case .arcTangent: .pure("atan", 1...1, "number")
        case .arcTangent2: .pure("atan2", 2...2, "y x")
        case .bitAnd: .pure("bit-and", 2..., "integer integer…")
        case .bitOr: .pure("bit-or", 2..., "integer integer…")
        case .bitXor: .pure("bit-xor", 2..., "integer integer…")
        case .bitNot: .pure("bit-not", 1...1, "integer")
        case .shiftLeft: .pure("bit-shift-left", 2...2, "integer count")
        case .shiftRight: .pure("bit-shift-right", 2...2, "integer count")
        case .shiftRightUnsigned: .pure("unsigned-bit-shift-right", 2...2, "integer count")
        case .random: .pure("random", 1...1, "seed")
        case .randomInteger: .pure("random-int", 2...2, "seed limit")
        case .indexOf: .pure("index-of", 2...3, "text part [start]")
        case .padLeft: .pure("pad-left", 2...3, "text width [padding]")
        case .padRight: .pure("pad-right", 2...3, "text width [padding]")
        case .md5: .pure("md5", 1...1, "text")
        case .sha256: .pure("sha256", 1...1, "text")
        case .base64Encode: .pure("base64-encode", 1...1, "text")
        case .base64Decode: .pure("base64-decode", 1...1, "text")
        case .urlEncode: .pure("url-encode", 1...1, "text")
        case .urlDecode: .pure("url-decode", 1...1, "text")
        case .parseURL: .pure("parse-url", 1...1, "text")
        case .assocIn: .pure("assoc-in", 3...3, "map keys value")
        case .updateIn: .pure("update-in", 3..., "map keys function argument…")
        case .selectKeys: .pure("select-keys", 2...2, "map keys")
        case .mapIndexed: .pure("map-indexed", 2...2, "function list")
        case .partition: .pure("partition", 2...4, "count [step] [padding] list")
        case .partitionAll: .pure("partition-all", 2...3, "count [step] list")
        case .partitionBy: .pure("partition-by", 2...2, "function list")
        case .takeWhile: .pure("take-while", 2...2, "function list")
        case .dropWhile: .pure("drop-while", 2...2, "function list")
        case .maxBy: .pure("max-by", 2...2, "function list")
        case .minBy: .pure("min-by", 2...2, "function list")
        case .setUnion: .pure("set-union", 0..., "set…")
        case .setIntersection: .pure("set-intersection", 1..., "set set…")
        case .setDifference: .pure("set-difference", 1..., "set set…")
        case .standardDeviation: .pure("stddev", 1...1, "values")
        case .variance: .pure("variance", 1...1, "values")

        // Control
        case .throwValue: Row("throw", 1...1, "value", .machine, [], .anywhere, .never)
        case .emit: Row("emit", 2...2, "key value", .machine, [.emits, .serializes], .emitter, .never)

        // Lookups that also accept a distributed map
        case .contains:
            Row(
                "contains? string-contains? string-contains",
                2...2,
                "collection value",
                .mapLookup,
                [],
                .anywhere,
                .host
            )
        case .get: Row("get map-get", 2...3, "map key [default]", .mapLookup, [], .anywhere, .host)
        case .keys: Row("keys map-keys", 1...1, "map", .mapLookup, [], .anywhere, .host)

        // Output
        case .println: Row("println", 0..., "value…", .output, .writes, .topLevelOrActor, .never)
        case .logInfo: Row("log-info", 1...2, "message [details]", .output, .writes, .topLevelOrActor, .never)
        case .logWarn: Row("log-warn", 1...2, "message [details]", .output, .writes, .topLevelOrActor, .never)
        case .logError: Row("log-error", 1...2, "message [details]", .output, .writes, .topLevelOrActor, .never)
        case .alert: Row("alert", 1..., "message value…", .output, .emits, .only(.alert), .never)

        // Clock, identifiers and parameters
        case .now: Row("now", 0...0, "", .environment, [.reads, .plannable], .outsideJobs, .host)
        case .uuid: Row("uuid", 0...0, "", .environment, [.reads, .plannable], .outsideJobs, .host)
        case .param: Row("param", 1...2, "name [default]", .environment, [.reads, .plannable], .anywhere, .never)

        // Records, windows and keyed state
        case .windowStart: Row("window-start", 0...0, "", .operator, .reads, .only(.window), .never)
        case .windowEnd: Row("window-end", 0...0, "", .operator, .reads, .only(.window), .never)
        case .pane: Row("pane", 0...0, "", .operator, .reads, .only(.window), .never)
        case .state: Row("state", 0...0, "", .operator, .reads, .only(.state), .never)
        case .setState: Row("set-state", 1...1, "value", .operator, .writes, .only(.stateChange), .never)
        case .setTimer:
            Row("set-timer", 1...4, "time [name] [:clock true]", .operator, .writes, .only(.stateChange), .never)
        case .eventTime: Row("event-time", 0...0, "", .operator, .reads, .only(.stateChange), .never)
        case .watermark: Row("watermark", 0...0, "", .operator, .reads, .only(.stateChange), .never)
        case .clockTime: Row("clock-time", 0...0, "", .operator, .reads, .only(.stateChange), .never)
        case .clearTimer: Row("clear-timer", 1...1, "name", .operator, .writes, .only(.stateChange), .never)
        case .groupKey: Row("key", 0...0, "", .operator, .reads, .only(.state), .never)
        case .lookup: Row("lookup", 2...3, "table key [default]", .operator, .reads, .only(.lookup), .never)
        case .emitTo: Row("emit-to", 2...2, "name record", .operator, [.emits, .serializes], .only(.side), .never)
        case .messageKey: Row("message-key", 0...0, "", .operator, .reads, .only(.record), .never)
        case .messageHeader: Row("message-header", 1...1, "name", .operator, .reads, .only(.record), .never)
        case .messageTopic: Row("message-topic", 0...0, "", .operator, .reads, .only(.record), .never)
        case .messagePartition: Row("message-partition", 0...0, "", .operator, .reads, .only(.record), .never)
        case .messageOffset: Row("message-offset", 0...0, "", .operator, .reads, .only(.record), .never)
        case .sourceName: Row("source-name", 0...0, "", .operator, .reads, .only(.record), .never)
        case .sourceFile: Row("source-file", 0...0, "", .operator, .reads, .only(.file), .never)

        // Jobs
        case .submitJob: Row("submit-job", 1...1, "definition", .jobs, [.writes, .external], .topLevel, .never)
        case .await: Row("await", 1...1, "value", .jobs, .reads, .blocking, .handler)
        case .jobWaitCompletion: Row("job:wait-completion", 1...1, "job", .jobs, .reads, .topLevel, .never)
        case .jobGetResults: Row("job:get-results", 1...1, "job", .jobs, .reads, .topLevel, .never)
        case .jobStatus: Row("job:status", 1...1, "job", .jobs, .reads, .topLevel, .never)
        case .jobCancel: Row("job:cancel", 1...1, "job", .jobs, .writes, .topLevel, .never)
        case .jobID: Row("job:id", 1...1, "job", .jobs, .reads, .topLevel, .never)
        case .jobCounters: Row("job:counters", 1...1, "job", .jobs, .reads, .topLevel, .never)
        case .incrementJobCounter:
            Row("increment-counter", 1...2, "name [amount]", .operator, .emits, .only(.counter), .never)

        // Cluster and Raft key-value groups
        case .clusterJoin:
            Row("cluster:join", 1...2, "name [options]", .cluster, [.writes, .external], .topLevel, .never)
                .accepting(options: ["seeds", "gossip-port", "data-port", "host", "token", "data", "roles", "insecure"])
        case .clusterNodes: Row("cluster:nodes", 0...0, "", .cluster, .reads, .topLevelOrTask, .host)
        case .clusterSelf: Row("cluster:self", 0...0, "", .cluster, .reads, .topLevelOrTask, .host)
        case .clusterLeader: Row("cluster:leader", 0...0, "", .cluster, .reads, .topLevelOrTask, .host)
        case .clusterNodeCount: Row("cluster:node-count", 0...0, "", .cluster, .reads, .topLevelOrTask, .host)
        case .viewLookup: Row("view-lookup", 2...2, "view key", .cluster, [.reads, .external], .topLevelOrTask, .host)
        case .clusterOnNodeJoin:
            Row("cluster:on-node-join", 1...1, "function", .cluster, [.writes, .callback], .topLevel, .never)
        case .clusterOnNodeLeave:
            Row("cluster:on-node-leave", 1...1, "function", .cluster, [.writes, .callback], .topLevel, .never)
        case .raftNode:
            Row(
                "raft:node",
                1...2,
                "name [options]",
                .cluster,
                [.writes, .callback, .external, .plannable],
                .topLevel,
                .never
            )
            .accepting(options: ["election-timeout", "heartbeat-interval", "persist", "restore"])
        case .raftPropose: Row("raft:propose", 2...2, "node change", .cluster, [.writes, .external], .topLevel, .host)
        case .raftRead:
            Row("raft:read", 2...3, "node key [options]", .cluster, [.reads, .external], .topLevel, .host)
                .accepting(options: ["consistency"])
        case .writeToDisk:
            Row("write-to-disk", 1...2, "value [file]", .cluster, [.writes, .external], .topLevel, .never)
        case .readFromDisk:
            Row("read-from-disk", 0...1, "[file]", .cluster, [.reads, .external, .plannable], .topLevel, .host)

        // Actors
        case .distributedActor:
            Row(
                "define-distributed-actor",
                2...2,
                "name options",
                .actors,
                [.writes, .callback, .plannable, .persists, .defines],
                .anywhere,
                .never
            )
        case .spawnActor:
            Row(
                "spawn-actor",
                1...3,
                "type [key] [options]",
                .actors,
                [.writes, .startsActors],
                .topLevelOrActor,
                .host
            )
        case .actorAddress: Row("actor", 1...2, "type [key]", .actors, [.reads, .startsActors], .outsideJobs, .never)
        case .send:
            Row(
                "!",
                2...2,
                "actor message",
                .actors,
                [.writes, .serializes, .startsActors, .persists],
                .topLevelOrActor,
                .host
            )
        case .ask:
            Row(
                "?",
                2...2,
                "actor message",
                .actors,
                [.writes, .serializes, .startsActors, .persists],
                .topLevelOrActor,
                .handler
            )
        case .sendAfter:
            Row(
                "send-after",
                3...3,
                "time actor message",
                .actors,
                [.writes, .serializes, .startsActors, .persists],
                .topLevelOrActor,
                .host
            )
        case .selfAddress: Row("self", 0...0, "", .actors, .reads, .only(.actorIdentity), .never)
        case .become: Row("become", 1...1, "state", .actors, [.writes, .serializes], .only(.actor), .never)
        case .stopActor: Row("stop", 0...0, "", .actors, .writes, .only(.actor), .never)
        case .cancelTimer: Row("cancel-timer", 1...1, "name", .actors, [.writes, .serializes], .only(.actor), .never)
        case .watchActor: Row("watch", 1...1, "actor", .actors, .writes, .only(.actor), .never)
        case .discoverActors:
            Row("discover-actors", 1...1, "type", .actors, [.reads, .startsActors, .persists], .topLevel, .host)
        case .rebalanceActors: Row("rebalance-actors", 0...0, "", .actors, .writes, .topLevel, .never)
        case .migrateActorsFrom:
            Row("migrate-actors-from", 1...1, "node", .actors, [.writes, .startsActors], .topLevel, .host)
        case .distributeState:
            Row("distribute-state", 2...2, "nodes state", .actors, [.writes, .serializes], .only(.actor), .never)
        case .invariant:
            Row(
                "define-invariant",
                2...2,
                "name function",
                .actors,
                [.writes, .callback, .plannable, .defines],
                .anywhere,
                .never
            )
        case .stateOf: Row("state-of", 1...1, "actor", .actors, .reads, .only(.invariant), .never)

        // Services
        case .defineService: .definition("define-service", "name options")
        case .defineHealthCheck: .definition("define-health-check", "name options")
        case .consume: .definition("consume", "queue function [options]")
        case .defineCircuitBreaker: .serviceValue("define-circuit-breaker", 2...2, "name options")
        case .getRoute: .serviceValue("GET", 2...2, "path handler")
        case .postRoute: .serviceValue("POST", 2...2, "path handler")
        case .putRoute: .serviceValue("PUT", 2...2, "path handler")
        case .patchRoute: .serviceValue("PATCH", 2...2, "path handler")
        case .deleteRoute: .serviceValue("DELETE", 2...2, "path handler")
        case .staticRoute: .serviceValue("static", 2...2, "path directory")
        case .requestQuery: .serviceValue("query", 1...3, "request [name] [default]")
        case .requestHeader: .serviceValue("header", 2...3, "request name [default]")
        case .requestBody: .serviceValue("body", 1...1, "request")
        case .response: .serviceValue("response", 1...3, "status [body] [options]").accepting(options: ["headers"])
        case .responseStatus: .serviceValue("response-status", 2...2, "request value")
        case .withHeaders: .serviceValue("with-headers", 2...2, "value headers")
        case .events: .serviceValue("events", 1...1, "function")
        case .sendEvent: Row("send-event", 1...2, "value [name]", .services, .writes, .anywhere, .never)
        case .rateLimit:
            Row("rate-limit", 2...3, "[options]", .services, .writes, .anywhere, .never)
                .accepting(options: ["count", "per", "by"])
        case .requireToken: Row("require-token", 2...2, "[token]", .services, .reads, .anywhere, .never)
        case .logRequests: Row("log-requests", 2...2, "", .services, .writes, .anywhere, .never)
        case .cors:
            Row("cors", 2...2, "[options]", .services, .writes, .anywhere, .never)
                .accepting(options: ["origins", "credentials", "expose"])
        case .discoverService: .serviceCall("discover-service", 1...1, "name", .reads)
        case .serviceInstances: .serviceCall("service-instances", 1...1, "service", .reads)
        case .remoteCall: .serviceCall("remote-call", 1..., "target argument…", [.writes, .serializes])
        case .healthStatus: .serviceCall("health-status", 1...1, "check", .reads)
        case .withCircuitBreaker: .serviceCall("with-circuit-breaker", 1...2, "breaker body…", .writes)
        case .circuitState: .serviceCall("circuit-state", 1...1, "breaker", .reads)
        // Outbound HTTP
        case .httpGet:
            Row("http-get", 1...2, "url [options]", .http, [.reads, .writes, .external], .blocking, .host)
                .accepting(options: Self.httpOptionNames)
        case .httpPost:
            Row("http-post", 2...3, "url body [options]", .http, [.reads, .writes, .external], .blocking, .host)
                .accepting(options: Self.httpOptionNames)
        case .httpRequest: Row("http-request", 1...1, "request", .http, [.reads, .writes, .external], .blocking, .host)

        // Transactional store
        case .putEntry:
            Row("put!", 3...4, "map key value [options]", .store(.map), [.writes, .serializes], .transactional, .host)
                .accepting(options: ["ttl"])
        case .removeEntry: Row("remove!", 2...2, "map key", .store(.map), .writes, .transactional, .host)
        case .exchangeEntry:
            Row("cas!", 4...4, "map key expected value", .store(.map), [.writes, .serializes], .transactional, .host)
        case .updateEntry:
            Row("update!", 3..., "map key function argument…", .store(.map), .writes, .transactional, .host)
        case .enqueue:
            Row("enqueue!", 2...2, "queue value", .store(.queue), [.writes, .serializes], .transactional, .host)
        case .dequeue:
            Row("dequeue!", 1...2, "queue [options]", .store(.queue), [.writes, .startsActors], .transactional, .host)
                .accepting(options: ["wait"])
        case .leaseItem:
            Row("lease!", 2...3, "queue time [options]", .store(.queue), [.writes, .startsActors], .topLevel, .host)
                .accepting(options: ["wait"])
        case .finishItem: Row("done!", 2...2, "queue item", .store(.queue), .writes, .transactional, .host)
        case .withLock: Row("with-lock", 2..., "lock body…", .store(.lock), .writes, .topLevel, .handler)
        case .scanMap: Row("scan-map", 1...2, "map [prefix]", .store(.map), .reads, .topLevelOrTask, .host)
        case .watchMap:
            Row("watch-map", 2...2, "map function", .store(.map), [.writes, .callback], .topLevelOrTask, .handler)
        case .transaction:
            Row("distributed-transaction", 1...2, "[options] function", .transaction, .writes, .transactional, .handler)

        // Eventually consistent data
        case .incrementCounter:
            Row("increment!", 1...3, "counter [key] [amount]", .store(.counter), .writes, .transactional, .host)
        case .decrementCounter:
            Row("decrement!", 1...3, "counter [key] [amount]", .store(.counter), .writes, .transactional, .host)
        case .counterValue: Row("get-value", 1...1, "counter", .store(.counter), .reads, .transactional, .host)
        case .addMember: Row("add!", 2...2, "set value", .store(.set), [.writes, .serializes], .transactional, .host)
        case .members: Row("members", 1...1, "set", .store(.set), .reads, .transactional, .host)
        }
    }
}
