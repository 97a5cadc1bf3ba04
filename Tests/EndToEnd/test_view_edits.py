"""Files that edit several related views, which change together."""
import concurrent.futures

from test_view_changes import OnOneNode

BATCH = "WITH (refresh = '1 h')"


class RelatedEdits(OnOneNode):
    def setUp(self):
        super().setUp()
        self.append("t", (0, 10))

    def test_a_batch_view_waits_for_a_sibling_that_it_starts_to_read(self):
        self.deploy("VIEW base AS SELECT 10 AS v", *(f"MATERIALIZED VIEW {name} {BATCH} AS SELECT v FROM base" for name in "ab"))

        self.deploy("VIEW base AS SELECT 30 AS v", f"MATERIALIZED VIEW b {BATCH} AS SELECT v * 2 AS v FROM base",
                    f"MATERIALIZED VIEW a {BATCH} AS SELECT v + 1 AS v FROM b")

        self.assertEqual(self.sql.value("TABLE a"), "61")

    def test_a_column_with_the_name_of_a_reader_does_not_change_the_order(self):
        def deploy(factor):
            self.deploy(f"VIEW base AS SELECT 10 * {factor} AS v",
                        f"MATERIALIZED VIEW z {BATCH} AS SELECT v * {factor} AS a FROM base",
                        f"MATERIALIZED VIEW a {BATCH} AS SELECT a FROM z")

        deploy(1)
        deploy(3)

        self.assertEqual(self.sql.value("TABLE a"), "90")

    def test_a_join_is_not_built_from_the_old_definition_of_its_other_input(self):
        self.deploy("VIEW a AS SELECT v FROM t", "VIEW b AS SELECT k FROM t", "MATERIALIZED VIEW m AS SELECT v + k AS r FROM a, b")

        self.deploy("VIEW a AS SELECT v * 2 AS v FROM t", "VIEW b AS SELECT k + 4 AS k FROM t",
                    "MATERIALIZED VIEW m AS SELECT v // k AS r FROM a, b")

        self.assertEqual(self.sql.value("TABLE m"), "5")

    def test_a_failed_rebuild_does_not_separate_the_edits_of_two_inputs(self):
        def deploy(factor, divisor, check=True):
            return self.deploy(f"VIEW a AS SELECT v * {factor} AS v, {divisor} AS d FROM t",
                               "MATERIALIZED VIEW bad AS SELECT v / d FROM a", f"VIEW b AS SELECT {factor} AS f{factor} FROM t",
                               f"MATERIALIZED VIEW m AS SELECT v // f{factor} + {factor} AS r FROM a, b", check=check)

        deploy(1, "1")

        self.assertRegex(deploy(100, "k", check=False).stderr, "(?s)zero.*the statements after this one were skipped")

        self.until(lambda: self.sql.value("TABLE m") == "110", "the other rebuild ends")

    def test_a_join_warns_after_the_first_of_two_edited_inputs_has_failed_until_the_file_is_restored(self):
        def deploy(factor, divisor, check=True):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t", f"VIEW b AS SELECT {factor} AS f",
                        "VIEW both_inputs AS SELECT v // f FROM a, b", check=check)
            self.sql.notices.clear()

        deploy(1, "1")

        deploy(10, "k", check=False)

        self.sql.run("TABLE both_inputs")
        self.assertIn("its rebuild has not completed", str(self.sql.notices))
        deploy(1, "1")
        self.until(lambda: self.sql.notices.clear() or (self.sql.value("TABLE both_inputs"), self.sql.notices) == ("10", []),
                   "the warning ends")

    def test_a_deployment_warns_of_a_plain_view_that_loses_a_column_before_it_can_change(self):
        def deploy(name):
            return self.deploy(f"VIEW a AS SELECT {len(name)} AS {name}", f"MATERIALIZED VIEW m AS SELECT {name} AS y FROM a",
                               f"VIEW p AS SELECT {name} + y AS z FROM a, m")

        deploy("x")

        self.assertRegex(deploy("renamed").stderr, "p' may be unreadable until")
        self.assertEqual(self.sql.value("TABLE p"), "14")

    def test_a_query_between_two_definitions_sees_the_old_second_one(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "MATERIALIZED VIEW b AS SELECT x + 700 AS y FROM a")

        done = self.deploy("VIEW a AS SELECT 2 AS x", "SELECT y FROM b", "MATERIALIZED VIEW b AS SELECT x + 800 AS y FROM a")

        self.assertIn("702", done.stdout)
        self.assertEqual(self.sql.value("TABLE b"), "802")

    def test_a_check_groups_the_definitions_as_the_deployment_does(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "MATERIALIZED VIEW b AS SELECT x FROM a")
        for between, isGrouped in ("", True), ("SELECT 1;", False):
            path = self.write(f"{self.schema}.sql", f"""SET search_path = {self.schema}; CREATE OR REPLACE VIEW a AS SELECT 2 AS x;
                {between} CREATE OR REPLACE MATERIALIZED VIEW b AS SELECT -x AS x FROM a""")

            self.assertEqual("takes its later definition now" in self.weir("check", path).stderr, isGrouped)

    def test_an_invalid_later_definition_is_reported_with_the_first_change(self):
        self.deploy("VIEW a AS SELECT 1 AS x", "VIEW b AS SELECT x FROM a")

        done = self.deploy("VIEW a AS SELECT 2 AS x", "VIEW b AS SELECT misspelt FROM a", check=False)

        self.assertRegex(done.stderr, "warning: the later definitions of the file cannot change together with .*misspelt")

    def notices(self, query):
        """Returns the warnings of a query, once the connection has the newest catalog."""
        self.sql.run("CREATE OR REPLACE VIEW unrelated AS SELECT 1")
        self.sql.notices.clear()
        self.sql.run(query)
        return " ".join(map(str, self.sql.notices))

    def deploy_with_typo(self, factor, column="v", kind="VIEW"):
        return self.deploy(f"VIEW a AS SELECT v * {factor} AS v FROM t", f"{kind} b AS SELECT {column} // {factor} AS v FROM a",
                           "VIEW c AS SELECT 1 AS n", check=column == "v")

    def test_a_corrected_file_ends_the_warning_that_its_invalid_later_definition_has_caused(self):
        self.deploy_with_typo(1)

        self.deploy_with_typo(100, "misspelt")

        self.assertRegex(self.notices("TABLE b"), "may combine old and new definitions.*correct it and run it again")
        self.assertEqual(self.notices("FROM a, c"), "")
        self.deploy_with_typo(100)
        self.assertEqual((self.notices("TABLE b"), self.sql.value("TABLE b")), ("", "10"))

    def test_a_reverted_file_ends_the_warning_that_its_invalid_later_definition_has_caused(self):
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")

        self.deploy_with_typo(100, "misspelt", "MATERIALIZED VIEW")

        self.sql.run("REFRESH MATERIALIZED VIEW b")
        self.assertIn("may combine old and new definitions", self.notices("TABLE b"))
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")
        self.until(lambda: self.notices("TABLE b") == "", "the warning ends")
        self.assertEqual(self.sql.value("TABLE b"), "10")

    def test_a_plain_view_warns_until_the_revert_of_its_input_has_succeeded(self):
        def deploy(factor, column="v", divisor="1"):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t",
                        f"VIEW b AS SELECT {column} // {factor} AS v FROM a", check=False)

        deploy(1)
        deploy(100, "misspelt")

        deploy(1, divisor="k")

        self.assertEqual(self.sql.value("TABLE b"), "1000")
        self.assertIn("may combine old and new definitions", self.notices("TABLE b"))
        deploy(1)
        self.assertEqual((self.notices("TABLE b"), self.sql.value("TABLE b")), ("", "10"))

    def test_a_reader_that_is_edited_before_its_input_warns_after_that_input_has_failed(self):
        def deploy(factor, divisor="1"):
            self.deploy(f"VIEW b AS SELECT v // {factor} AS v FROM a",
                        f"MATERIALIZED VIEW a AS SELECT v * {factor} // {divisor} AS v FROM t", check=divisor == "1")

        self.deploy("MATERIALIZED VIEW a AS SELECT v * 1 // 1 AS v FROM t", "VIEW b AS SELECT v // 1 AS v FROM a")

        deploy(100, "k")

        self.assertIn("may combine old and new definitions", self.notices("TABLE b"))
        deploy(1)
        self.until(lambda: self.notices("TABLE b") == "", "the warning ends")
        self.assertEqual(self.sql.value("TABLE b"), "10")

    def test_an_unchanged_reader_that_precedes_the_revert_of_its_input_keeps_its_warning(self):
        self.deploy_with_typo(1)
        self.deploy_with_typo(100, "misspelt")

        self.deploy("VIEW b AS SELECT v // 1 AS v FROM a", "VIEW a AS SELECT misspelt AS v FROM t", check=False)

        self.assertIn("may combine old and new definitions", self.notices("TABLE b"))

    def test_batch_views_warn_while_a_file_adds_an_input_between_their_edits(self):
        def deploy(factor):
            new = [f"MATERIALIZED VIEW n {BATCH} AS SELECT {factor} AS f", "VIEW p AS FROM n"] * (factor > 1)
            self.deploy(f"MATERIALIZED VIEW a {BATCH} AS SELECT 10 * {factor} AS v", *new,
                        f"MATERIALIZED VIEW b {BATCH} AS SELECT " + ("v // f AS v FROM a, p" if new else "v FROM a"),
                        f"MATERIALIZED VIEW top {BATCH} AS FROM b")

        self.assertEqual(self.silent_values(deploy), {"10"})

    def test_readers_warn_while_a_file_edits_a_view_before_its_input(self):
        def deploy(factor):
            views = [f"MATERIALIZED VIEW a AS SELECT v * {factor} AS v FROM t",
                     f"MATERIALIZED VIEW top AS SELECT v // {factor} AS v FROM a"]
            self.deploy(*(views if factor == 1 else reversed(views)))

        self.assertEqual(self.silent_values(deploy), {"10"})

    def submission_warnings(self, view):
        name = view if "." in view else f"{self.schema}.{view}"
        text = f"COPY (FROM {name}) TO '{self.directory}/{name.replace('.', '-')}' (FORMAT 'debezium-json')"
        done = self.weir("submit", self.write(f"{name}.sql", text))
        self.cancel(done.stdout.split()[0])
        return done.stderr

    def test_a_job_warns_if_it_reads_a_view_whose_rebuild_has_failed(self):
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")

        self.deploy_with_typo(100, "v // (v - v)", "MATERIALIZED VIEW")

        self.assertIn("its rebuild has not completed", self.submission_warnings("b"))

    def test_a_job_warns_if_it_is_submitted_with_both_sides_of_a_deployment(self):
        self.deploy_with_typo(1, kind="MATERIALIZED VIEW")
        self.sql.run("CREATE VIEW p AS FROM b")

        self.deploy_with_typo(100, "misspelt", "MATERIALIZED VIEW")

        self.assertRegex(self.submission_warnings("p"), "may combine old and new definitions.*the job keeps the definitions")
        self.assertNotIn("may combine", self.submission_warnings("c"))
        self.run_all("CREATE VIEW public.p AS FROM c")
        self.assertNotIn("may combine", self.submission_warnings("public.p"))

    def test_a_read_during_a_deployment_warns_if_it_combines_both_versions(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t",
                        f"VIEW plain AS SELECT v // {factor} AS v FROM scaled", "MATERIALIZED VIEW m AS SELECT v FROM plain")

        deploy(1)
        silent = set()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            deployment = pool.submit(deploy, 100)
            while not deployment.done():
                for view in "plain", "m":
                    self.sql.notices.clear()
                    value = self.sql.value(f"TABLE {view}")
                    if not self.sql.notices:
                        silent.add((view, value))
        deployment.result()

        self.assertEqual(silent, {("plain", "10"), ("m", "10")})

    def test_a_read_warns_only_if_it_has_both_sides_of_an_unfinished_deployment(self):
        def deploy(factor, count):
            self.deploy(f"MATERIALIZED VIEW slow AS SELECT max(i % 2) * {factor} AS v FROM range({count}) r(i)",
                        f"VIEW quick AS SELECT {factor} AS f", "VIEW other AS SELECT 1 AS g",
                        "VIEW ratio AS SELECT v / f AS r FROM slow, quick", check=False)

        def notices(query):
            self.sql.notices.clear()
            self.sql.run(query)
            return str(self.sql.notices)

        deploy(1, 2)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(deploy, 10, 10**13)
            try:
                self.until(lambda: self.sql.value("TABLE quick") == "10", "the plain view changes")

                for query in "TABLE ratio", "TABLE ratio", "FROM slow, quick":
                    self.assertRegex(notices(query), "may combine old and new definitions.*quick.* has changed.*slow", query)
                for query in "TABLE slow", "TABLE quick", "FROM slow, other":
                    self.assertEqual(notices(query), "[]", query)
            finally:
                deploy(10, 2)

        self.assertEqual((notices("TABLE ratio"), self.sql.value("TABLE ratio")), ("[]", "1"))

    def silent_values(self, deploy):
        """Returns what the view top shows without a warning, from the start of a deployment until it shows 10 again."""
        def read():
            self.sql.notices.clear()
            return self.sql.value("TABLE top"), bool(self.sql.notices)

        deploy(1)
        results = set()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            deployment = pool.submit(deploy, 100)
            while not deployment.done():
                results.add(read())
        deployment.result()
        self.until(lambda: results.add(result := read()) or result == ("10", False), "the warning ends")
        return {value for value, has_warned in results if not has_warned}

    def test_an_unchanged_layer_warns_until_it_has_left_the_mixed_rows_of_its_input(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t",
                        f"MATERIALIZED VIEW m AS SELECT v // {factor} AS v FROM scaled",
                        "MATERIALIZED VIEW top WITH (freshness = '2 s') AS SELECT sum(v) AS v FROM m")

        self.assertEqual(self.silent_values(deploy), {"10"})

    def test_an_unchanged_join_warns_until_it_has_applied_both_of_its_replaced_inputs(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT k, v * {factor} AS v FROM t",
                        f"MATERIALIZED VIEW b AS SELECT k, k + {factor} AS f FROM t",
                        "MATERIALIZED VIEW top AS SELECT v // f AS v FROM a JOIN b USING (k)")

        self.assertEqual(self.silent_values(deploy), {"10"})

    def test_a_repeated_file_warns_until_it_has_completed_the_failed_one(self):
        def deploy(factor, count=2, divisor=1):
            self.deploy(f"VIEW quick AS SELECT {factor} AS f",
                        f"MATERIALIZED VIEW slow AS SELECT max(i % 2) * {factor} // (min(i) + {divisor}) AS v FROM range({count}) r(i)",
                        "VIEW ratio AS SELECT v // f AS r FROM slow, quick", check=False)

        deploy(1)
        deploy(10, divisor=0)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(deploy, 10, 10**13)
            try:
                self.until(lambda: self.status("slow", "pending_job") is not None, "the second rebuild starts")
                self.sql.notices.clear()

                self.assertEqual(self.sql.value("TABLE ratio"), "0")
                self.assertIn("may combine old and new definitions", str(self.sql.notices))
            finally:
                deploy(10)

    def test_a_layer_that_keeps_its_state_after_a_failed_file_warns_until_it_has_applied_the_corrected_one(self):
        def deploy(factor, divisor="1"):
            self.deploy(f"MATERIALIZED VIEW a AS SELECT k, v * {factor} AS v FROM t",
                        f"MATERIALIZED VIEW b AS SELECT k, {factor} // {divisor} AS f FROM t",
                        "VIEW j AS SELECT v // f AS v FROM a JOIN b USING (k)",
                        "MATERIALIZED VIEW m AS SELECT v FROM j", "MATERIALIZED VIEW top WITH (freshness = '60 s') AS SELECT v FROM m",
                        check=divisor == "1")

        deploy(1)
        deploy(100, "k")

        deploy(100)

        self.sql.notices.clear()
        self.assertTrue(self.sql.value("TABLE top") == "10" or "may not have applied the rebuild" in str(self.sql.notices))

    def test_a_transaction_warns_if_a_new_plain_view_reads_the_rows_that_it_holds(self):
        def deploy(factor):
            self.deploy(f"MATERIALIZED VIEW scaled AS SELECT v * {factor} AS v FROM t",
                        f"VIEW plain AS SELECT v // {factor} AS v FROM scaled")

        deploy(1)
        self.run_all("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE scaled")
        self.addCleanup(self.sql.run, "ROLLBACK")

        deploy(100)

        self.until(lambda: self.sql.value("TABLE plain") == "0", "the connection has the new definition")
        self.assertIn("may combine its earlier rows with new definitions; repeat the transaction", str(self.sql.notices))
        self.sql.run("ROLLBACK")
        self.assertEqual(self.sql.value("TABLE plain"), "10")
