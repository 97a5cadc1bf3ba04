import Engine
import FluentSyntax
import JobPlan
import Testing

@Suite struct ActorMachineTests {
    /// The specification's example of distributed actors, without its comments.
    private static let specification = """
        (define-distributed-actor counter
          :placement 'singleton
          :state 0
          (receive
            ((increment n) 
             (become (+ state n)))
            ((get reply-to) 
             (! reply-to state))
            ((replicate-to nodes)
             (distribute-state nodes state))))

        (let ((remote-counter (spawn-actor counter :node "node2.cluster")))
          (! remote-counter (increment 5))
          (await (? remote-counter get)))

        (let ((counters (discover-actors 'counter)))
          (for-each (lambda (actor)
                      (! actor (increment 1)))
                    counters))
        """

    @Test func `the specification's counter program produces the expected count`() throws {
        let world = ActorWorld()

        let reply = try world.run(Self.specification + "\n(await (? (actor counter) get))")

        #expect(reply == "6")
        #expect(world.state(of: "counter") == "6")
        #expect(world.spawned.map(\.node) == ["node2.cluster"])
    }

    @Test func `steps give the same results when garbage is collected at every opportunity`() throws {
        var limits = MachineLimits()
        limits.isStressed = true
        let text = """
            (define-distributed-actor words :placement 'singleton :state {}
              (receive
                ((add text)
                 (become (fold (fn (m w) (update m w (fn (n) (inc (or n 0))))) state (split text " ")))
                 (println (count (map upper (split text " "))) (state) (self)))))
            (! (actor words) (add "to be or not"))
            (! (actor words) (add "to be"))
            """
        let worlds = [ActorWorld(), ActorWorld(limits: limits)]

        for world in worlds { try world.run(text) }

        #expect(worlds[0].state(of: "words") == "{\"to\" 2 \"be\" 2 \"or\" 1 \"not\" 1}")
        #expect(worlds[1].state(of: "words") == worlds[0].state(of: "words"))
        #expect(worlds[1].lines == worlds[0].lines)
    }

    @Test func `a state is copied to the nodes that a message names`() throws {
        let world = ActorWorld()

        try world.run(Self.specification + "\n(! (actor counter) (replicate-to [\"a\" 2 {:id 3}]))")

        #expect(world.copies.map(\.nodes) == [["a", "2", "3"]])
        #expect(world.copies.map { ActorWorld.shown($0.state) } == ["6"])
    }

    @Test func `each key has an actor with its own state`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define-distributed-actor cart
              :placement 'keyed
              :state {:owner (key) :items []}
              (receive
                ((add item) (become (update state :items (fn (items) (conj items item)))))
                ((clear) (become (assoc state :items [])))
                ('tell (println key (count (:items state)) (self)))))
            (for (user ["u1" :u2 3])
              (! (actor cart user) (add "book"))
              (! (actor cart user) (add user)))
            (! (actor cart "u2") clear)
            (! (actor cart 3.0) tell)
            """
        )

        #expect(world.state(of: "cart", key: "u1") == "{:owner \"u1\" :items [\"book\" \"u1\"]}")
        #expect(world.state(of: "cart", key: "u2") == "{:owner \"u2\" :items []}")
        #expect(world.lines == ["3 2 {:actor \"cart\" :program \"test.fl\" :key 3}"])
    }

    @Test func `the last become takes effect, and state keeps its value from the start of the step`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define (helper) (become (list (state) 2)))
            (define-distributed-actor a :placement 'singleton :state 1
              (receive ((go) (become 5) (helper) (println state (state)))))
            (! (actor a) go)
            """
        )

        #expect(world.state(of: "a") == "[1 2]")
        #expect(world.lines == ["1 1"])
    }

    @Test func `an actor that asks another receives the reply together with its request`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define-distributed-actor stock :placement 'keyed :state 3
              (receive
                ((take n reply-to)
                 (if (> n state)
                     (! reply-to :sold-out)
                     (do (become (- state n)) (! reply-to [:taken n]))))))
            (define-distributed-actor shop :placement 'singleton :state []
              (receive
                ((order item n) (? (actor stock item) (take n)))
                ((answer (take n) result) (become (conj state [n result])))))
            (! (actor shop) (order "pen" 2))
            (! (actor shop) (order "pen" 2))
            """
        )

        #expect(world.state(of: "shop") == "[[2 [:taken 2]] [2 :sold-out]]")
        #expect(world.untaken == [])
    }

    @Test func `a message may share a function's name, which a reply calls and a request does not`() throws {
        let world = ActorWorld()

        let result = try world.run(
            """
            (define-distributed-actor cache :placement 'singleton :state {}
              (receive
                ((put k v) (become (assoc state k v)))
                ((get k reply-to) (! reply-to (get state k)))))
            (define-distributed-actor mirror :placement 'singleton :state {:a :own}
              (receive
                ((get k reply-to) (? (actor cache) (get k)))
                ((answer question value) (become [question value]))))
            (! (actor cache) (put :a 5))
            (! (actor mirror) (get :a nil))
            (await (? (actor cache) (get :a)))
            """
        )

        #expect(result == "5")
        #expect(world.state(of: "mirror") == "[[get :a] 5]")
    }

    @Test func `an actor can send itself delayed messages, spawn actors and stop`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define-distributed-actor worker :state 0
              (receive
                ((count-down n)
                 (println n)
                 (if (= n 0) (stop) (send-after "1 s" (self) (count-down (- n 1)))))))
            (define-distributed-actor boss :placement 'singleton
              (receive
                ((hire n) (let ((w (spawn-actor worker :node 2 :state n))) (watch w) (! w (count-down n))))))
            (! (actor boss) (hire 2))
            """
        )

        #expect(world.lines == ["2", "1", "0"])
        #expect(world.spawned.map(\.node) == ["2"])
        #expect(world.spawned.first.flatMap { $0.state.map(ActorWorld.shown) } == "2")
        #expect(world.addresses(of: "worker") == [])
        #expect(world.state(of: "boss") == "nil")
    }

    @Test func `steps can use the program's functions and values, even those defined after the actor`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define rate 3)
            (define-distributed-actor price :placement 'singleton :state (start)
              (receive
                ((add n) (become (+ state (tax n))))))
            (define-distributed-actor place :placement 'singleton
              (receive ((look) (become [(param "region") (now) (param "zone" "none")]))))
            (define (start) (* rate 10))
            (define (tax n) (* rate n))
            (! (actor price) (add 5))
            (! (actor place) look)
            """
        )

        #expect(world.state(of: "price") == "45")
        #expect(world.state(of: "place") == "[\"eu\" 1700000000000 \"none\"]")
    }

    @Test func `a message that matches no clause changes nothing`() throws {
        let world = ActorWorld()

        try world.run(
            """
            (define-distributed-actor a :placement 'singleton :state 1
              (receive ((add n) (become (+ state n))) ((when n (integer? n)) (become n))))
            (! (actor a) (add 1 2))
            (! (actor a) 'reset)
            (! (actor a) "text")
            (! (actor a) 9)
            """
        )

        #expect(world.untaken == ["[add 1 2]", "[reset]", "\"text\""])
        #expect(world.state(of: "a") == "9")
    }

    @Test func `a repeated step gives the same result`() throws {
        let world = ActorWorld()
        try world.run(
            """
            (define-distributed-actor a
              (receive ((go) (let ((w (spawn-actor a))) (become [(uuid) (uuid) (now) w])))))
            (println 1)
            """
        )
        let actors = try #require(world.actors)
        var machine = ActorMachine(actors)
        let itself = ActorAddress(program: "test.fl", type: "a", textKey: "x")
        let message = Self.message("go")

        let first = try machine.step(
            0,
            itself,
            state: [1],
            message: message,
            at: .init(millisecondsSince1970: 5, seed: 9)
        )
        let again = try machine.step(
            0,
            itself,
            state: [1],
            message: message,
            at: .init(millisecondsSince1970: 5, seed: 9)
        )
        let other = try machine.step(
            0,
            itself,
            state: [1],
            message: message,
            at: .init(millisecondsSince1970: 5, seed: 10)
        )

        #expect(first == again)
        #expect(first.spawned != other.spawned)
        #expect(Set([first, other].flatMap { $0.spawned.map(\.address) }).count == 2)
    }

    @Test func `an actor definition behaves the same after it is encoded and decoded`() throws {
        let text = """
            (define rate 3)
            (define (tax n) (* rate n))
            (define-distributed-actor price :placement 'keyed :exported true :version 2 :upgrade (fn (old) (tax old)) :state 1
              (receive ((add n) (become (+ state (tax n))))))
            (println 1)
            """
        let world = ActorWorld()
        try world.run(text)
        let definition = try #require(world.definitions.first)
        let program = try #require(Frontend.check(SourceFile(name: "test.fl", text: text)).program)
        let values = OptionValues(LambdaIndex(program))

        let decoded = try values.decode(values.encode(definition.values))
        let actors = try CompiledActors([ActorDefinition(name: "price", values: decoded, range: definition.range)])

        var machine = ActorMachine(actors)
        let itself = ActorAddress(program: "test.fl", type: "price", textKey: "x")
        let moment = ActorMoment(millisecondsSince1970: 5, seed: 9)
        let state = try machine.initialState(of: 0, for: itself, at: moment)
        let upgraded = try machine.upgrade(state, from: 1, of: 0, for: itself, at: moment)
        #expect(actors.types == world.actors?.types)
        #expect(actors.types.map(\.version) == [2])
        #expect(actors.types.map(\.isDurable) == [true])
        #expect([state, upgraded].map(ActorWorld.shown) == ["1", "3"])
    }

    @Test(arguments: [
        ActorAddress(program: "a.fl", type: "t"), ActorAddress(program: "", type: "t", textKey: "größe"),
        ActorAddress(program: "a.fl", type: "t", textKey: ""),
        ActorAddress(program: "a.fl", type: "t", key: [4, 1, 0, 0, 0, 0, 0, 0, 0]),
        ActorAddress(program: "a.fl", type: "t", key: [9, 1, 0, 0, 0, 6, 1, 0, 0, 0, 97]),
    ])
    func `an actor's address round-trips as a value`(address: ActorAddress) {
        var arena = Arena(limitBytes: 1 << 20)
        var buffer = ByteBuffer()

        let value = address.value(in: &arena) ?? .nil
        #expect(throws: Never.self) { try ValueCodec.encode(value, into: &buffer) }

        #expect(buffer.bytes.array == address.encoding)
        #expect(ActorAddress(encoding: address.encoding) == address)
        #expect(ActorAddress(encoding: Array(address.encoding.dropLast())) == nil)
    }

    /// Returns the encoding of a message without arguments.
    private static func message(_ name: String) -> [UInt8] {
        [9, 1, 0, 0, 0, 8, UInt8(name.utf8.count), 0, 0, 0] + Array(name.utf8)
    }
}
