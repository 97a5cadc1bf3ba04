/// A function that the language provides.
///
/// Each builtin is a case here and a row in `Builtin+Table.swift`. All its properties are derived from that row.
package enum Builtin: UInt16, CaseIterable, Hashable, Sendable {
    case add
    case subtract
    case multiply
    case divide
    case quotient
    case remainder
    case modulo
    case increment
    case decrement
    case absolute
    case floor
    case ceiling
    case round
    case squareRoot
    case power
    case equal
    case notEqual
    case less
    case lessOrEqual
    case greater
    case greaterOrEqual
    case not
    case isNil
    case isEmpty
    case isString
    case isNumber
    case isInteger
    case isFloat
    case isBoolean
    case isList
    case isMap
    case isSet
    case isKeyword
    case isSymbol
    case isFunction
    case str
    case split
    case join
    case trim
    case lower
    case upper
    case replace
    case contains
    case startsWith
    case endsWith
    case substring
    case reMatch
    case reFindAll
    case format
    case parseInt
    case parseFloat
    case keyword
    case symbol
    case name
    case get
    case getIn
    case assoc
    case dissoc
    case update
    case keys
    case vals
    case merge
    case set
    case conj
    case list
    case count
    case first
    case rest
    case last
    case nth
    case take
    case drop
    case concat
    case append
    case cons
    case reverse
    case sort
    case sortBy
    case distinct
    case range
    case map
    case filter
    case reduce
    case fold
    case flatMap
    case groupBy
    case zip
    case any
    case all
    case forEachCall
    case apply
    case sum
    case min
    case max
    case mean
    case countDistinct
    case quantile
    case median
    case parseJSON
    case toJSON
    case now
    case parseTime
    case formatTime
    case hash
    case uuid
    case println
    case logInfo
    case logWarn
    case logError
    case alert
    case throwValue
    case emit
    case windowStart
    case windowEnd
    case pane
    case state
    case setState
    case setTimer
    case groupKey
    case lookup
    case emitTo
    case messageKey
    case messageHeader
    case messageTopic
    case messagePartition
    case messageOffset
    case sourceName
    case param
    case submitJob
    case await
    case jobWaitCompletion
    case jobGetResults
    case jobStatus
    case jobCancel
    case jobID
    case clusterJoin
    case clusterNodes
    case clusterSelf
    case clusterLeader
    case clusterNodeCount
    case clusterOnNodeJoin
    case clusterOnNodeLeave
    case raftNode
    case raftPropose
    case raftRead
    case writeToDisk
    case readFromDisk
    // Add new cases at the end: stored job options refer to builtins by raw value.
    case sourceFile
    case unicodeNormalize
    case distributedActor
    case spawnActor
    case actorAddress
    case send
    case ask
    case sendAfter
    case selfAddress
    case become
    case stopActor
    case watchActor
    case discoverActors
    case rebalanceActors
    case migrateActorsFrom
    case distributeState
    case invariant
    case stateOf
    case putEntry
    case removeEntry
    case exchangeEntry
    case updateEntry
    case transaction
    case enqueue
    case dequeue
    case leaseItem
    case finishItem
    case withLock
    case isPermanentFailure
    case scanMap
    case watchMap
    case defineService
    case defineHealthCheck
    case defineCircuitBreaker
    case consume
    case getRoute
    case postRoute
    case putRoute
    case patchRoute
    case deleteRoute
    case staticRoute
    case requestQuery
    case requestHeader
    case requestBody
    case response
    case responseStatus
    case withHeaders
    case events
    case sendEvent
    case rateLimit
    case requireToken
    case logRequests
    case cors
    case discoverService
    case serviceInstances
    case remoteCall
    case healthStatus
    case withCircuitBreaker
    case circuitState
    case httpGet
    case httpPost
    case httpRequest
    case incrementCounter
    case decrementCounter
    case counterValue
    case addMember
    case members
    case clearTimer
    case cancelTimer
    case second
    case frequencies
    case fnil
    case addTime
    case truncateTime
    case viewLookup
}

extension Builtin {
    /// Looks up a builtin by its name or an alias.
    package init?(name: String) {
        guard let found = Self.byName[name] else { return nil }
        self = found
    }

    /// The names and aliases of all builtins.
    package static var names: Dictionary<String, Builtin>.Keys { Self.byName.keys }

    private static let byName: [String: Builtin] = {
        var table: [String: Builtin] = [:]
        for builtin in Self.allCases {
            let signature = builtin.signature
            for name in [signature.name] + signature.aliases {
                let previous = table.updateValue(builtin, forKey: name)
                precondition(previous == nil, "two builtins are named \(name)")
            }
        }
        return table
    }()
}
