// Each line has a table's name, its OID and its columns. A column is written as `name:type=value`, where the type is a
// letter of `SystemRelation.types` and the value is the same in all rows.
extension SystemRelation {
    /// The tables of `pg_catalog`, in which a column without a type is an `oid`.
    static let catalogDeclarations = """
        pg_aggregate 2600 aggfnoid:p aggkind:c aggnumdirectargs:s aggtransfn:p aggfinalfn:p aggcombinefn:p \
            aggserialfn:p aggdeserialfn:p aggmtransfn:p aggminvtransfn:p aggmfinalfn:p aggfinalextra:b \
            aggmfinalextra:b aggfinalmodify:c aggmfinalmodify:c aggsortop aggtranstype aggtransspace:i aggmtranstype \
            aggmtransspace:i agginitval:t aggminitval:t
        pg_am 2601 oid=2 amname:n=heap amhandler:p amtype:c=t
        pg_amop 2602 oid amopfamily amoplefttype amoprighttype amopstrategy:s amoppurpose:c amopopr amopmethod \
            amopsortfamily
        pg_amproc 2603 oid amprocfamily amproclefttype amprocrighttype amprocnum:s amproc:p
        pg_attrdef 2604 oid adrelid adnum:s adbin:t
        pg_attribute 1249 attrelid attname:n atttypid attstattarget:i=-1 attlen:s attnum:s attndims:i attcacheoff:i=-1 \
            atttypmod:i attbyval:b attalign:c=i attstorage:c attcompression:c attnotnull:b atthasdef:b atthasmissing:b \
            attidentity:c attgenerated:c attisdropped:b attislocal:b=t attinhcount:i=0 attcollation attacl:T \
            attoptions:T attfdwoptions:T attmissingval:T
        pg_auth_members 1261 roleid member grantor admin_option:b
        pg_available_extensions 12081 name:n default_version:t installed_version:t comment:t
        pg_cast 2605 oid castsource casttarget castfunc castcontext:c castmethod:c
        pg_class 1259 oid relname:n relnamespace reltype reloftype relowner=10 relam relfilenode reltablespace \
            relpages:i=0 reltuples:f=-1 relallvisible:i=0 reltoastrelid relhasindex:b relisshared:b relpersistence:c=p \
            relkind:c relnatts:s relchecks:s=0 relhasrules:b relhastriggers:b relhassubclass:b relrowsecurity:b \
            relforcerowsecurity:b relispopulated:b=t relreplident:c=d relispartition:b relrewrite relfrozenxid \
            relminmxid relacl:T reloptions:T relpartbound:t
        pg_collation 3456 oid collname:n collnamespace collowner collprovider:c collisdeterministic:b collencoding:i \
            collcollate:t collctype:t colliculocale:t collversion:t
        pg_constraint 2606 oid conname:n connamespace contype:c condeferrable:b condeferred:b convalidated:b conrelid \
            contypid conindid conparentid confrelid confupdtype:c confdeltype:c confmatchtype:c conislocal:b \
            coninhcount:i connoinherit:b conkey:S confkey:S conpfeqop:O conppeqop:O conffeqop:O confdelsetcols:S \
            conexclop:O conbin:t
        pg_conversion 2607 oid conname:n connamespace conowner conforencoding:i contoencoding:i conproc:p condefault:b
        pg_database 1262 oid=5 datname:n datdba=10 encoding:i=6 datlocprovider:c=c datistemplate:b datallowconn:b=t \
            datconnlimit:i=-1 datfrozenxid datminmxid dattablespace=1663 datcollate:t=C datctype:t=C daticulocale:t \
            datcollversion:t datacl:T
        pg_db_role_setting 2964 setdatabase setrole setconfig:T
        pg_default_acl 826 oid defaclrole defaclnamespace defaclobjtype:c defaclacl:T
        pg_depend 2608 classid objid objsubid:i refclassid refobjid refobjsubid:i deptype:c
        pg_description 2609 objoid classoid objsubid:i description:t
        pg_enum 3501 oid enumtypid enumsortorder:f enumlabel:n
        pg_event_trigger 3466 oid evtname:n evtevent:n evtowner evtfoid evtenabled:c evttags:T
        pg_extension 3079 oid extname:n extowner extnamespace extrelocatable:b extversion:t extconfig:O extcondition:T
        pg_foreign_data_wrapper 2328 oid fdwname:n fdwowner fdwhandler fdwvalidator fdwacl:T fdwoptions:T
        pg_foreign_server 1417 oid srvname:n srvowner srvfdw srvtype:t srvversion:t srvacl:T srvoptions:T
        pg_foreign_table 3118 ftrelid ftserver ftoptions:T
        pg_index 2610 indexrelid indrelid indnatts:s indnkeyatts:s indisunique:b indnullsnotdistinct:b indisprimary:b \
            indisexclusion:b indimmediate:b indisclustered:b indisvalid:b indcheckxmin:b indisready:b indislive:b \
            indisreplident:b indkey:S indcollation:v indclass:v indoption:S indexprs:t indpred:t
        pg_indexes 12043 schemaname:n tablename:n indexname:n tablespace:n indexdef:t
        pg_inherits 2611 inhrelid inhparent inhseqno:i inhdetachpending:b
        pg_language 2612 oid lanname:n lanowner=10 lanispl:b lanpltrusted:b lanplcallfoid laninline lanvalidator \
            lanacl:T
        pg_largeobject_metadata 2995 oid lomowner lomacl:T
        pg_locks 12073 locktype:t database relation page:i tuple:s virtualxid:t transactionid classid objid objsubid:s \
            virtualtransaction:t pid:i mode:t granted:b fastpath:b waitstart:z
        pg_matviews 12038 schemaname:n matviewname:n matviewowner:n=weir tablespace:n hasindexes:b ispopulated:b=t \
            definition:t
        pg_namespace 2615 oid nspname:n nspowner=10 nspacl:T
        pg_opclass 2616 oid opcmethod opcname:n opcnamespace opcowner opcfamily opcintype opcdefault:b opckeytype
        pg_operator 2617 oid oprname:n oprnamespace oprowner oprkind:c oprcanmerge:b oprcanhash:b oprleft oprright \
            oprresult oprcom oprnegate oprcode:p oprrest:p oprjoin:p
        pg_opfamily 2753 oid opfmethod opfname:n opfnamespace opfowner
        pg_partitioned_table 3350 partrelid partstrat:c partnatts:s partdefid partattrs:S partclass:v partcollation:v \
            partexprs:t
        pg_policies 12018 schemaname:n tablename:n policyname:n permissive:t roles:N cmd:t qual:t with_check:t
        pg_policy 3256 oid polname:n polrelid polcmd:c polpermissive:b polroles:O polqual:t polwithcheck:t
        pg_prepared_xacts 12090 transaction gid:t prepared:z owner:n database:n
        pg_proc 1255 oid proname:n pronamespace proowner=10 prolang procost:f=1 prorows:f=0 provariadic prosupport:p \
            prokind:c=f prosecdef:b proleakproof:b proisstrict:b proretset:b provolatile:c=i proparallel:c=s \
            pronargs:s pronargdefaults:s=0 prorettype proargtypes:v proallargtypes:O proargmodes:C proargnames:T \
            proargdefaults:t protrftypes:O prosrc:t probin:t prosqlbody:t proconfig:T proacl:T
        pg_publication 6104 oid pubname:n pubowner puballtables:b pubinsert:b pubupdate:b pubdelete:b pubtruncate:b \
            pubviaroot:b
        pg_publication_namespace 6237 oid pnpubid pnnspid
        pg_publication_rel 6106 oid prpubid prrelid prqual:t prattrs:S
        pg_range 3541 rngtypid rngsubtype rngmultitypid rngcollation rngsubopc rngcanonical:p rngsubdiff:p
        pg_replication_slots 12257 slot_name:n plugin:n slot_type:t datoid database:n temporary:b active:b active_pid:i
        pg_rewrite 2618 oid rulename:n ev_class ev_type:c ev_enabled:c is_instead:b ev_qual:t ev_action:t
        pg_roles 12000 rolname:n rolsuper:b rolinherit:b=t rolcreaterole:b rolcreatedb:b rolcanlogin:b=t \
            rolreplication:b rolconnlimit:i=-1 rolpassword:t rolvaliduntil:z rolbypassrls:b rolconfig:T oid
        pg_rules 12023 schemaname:n tablename:n rulename:n definition:t
        pg_seclabels 12099 objoid classoid objsubid:i objtype:t objnamespace objname:t provider:t label:t
        pg_sequence 2224 seqrelid seqtypid seqstart:l seqincrement:l seqmax:l seqmin:l seqcache:l seqcycle:b
        pg_sequences 12048 schemaname:n sequencename:n sequenceowner:n data_type start_value:l min_value:l max_value:l \
            increment_by:l cycle:b cache_size:l last_value:l
        pg_settings 12104 name:t setting:t unit:t category:t short_desc:t extra_desc:t context:t=user vartype:t=string \
            source:t=session min_val:t max_val:t enumvals:T boot_val:t reset_val:t sourcefile:t sourceline:i \
            pending_restart:b
        pg_shdepend 1214 dbid classid objid objsubid:i refclassid refobjid deptype:c
        pg_shdescription 2396 objoid classoid description:t
        pg_stat_activity 12222 datid=5 datname:n pid:i leader_pid:i usesysid usename:n application_name:t \
            client_addr:t client_hostname:t client_port:i backend_start:z xact_start:z query_start:z state_change:z \
            wait_event_type:t wait_event:t state:t=active backend_xid backend_xmin query_id:l query:t backend_type:t
        pg_stat_gssapi 12253 pid:i gss_authenticated:b principal:t encrypted:b
        pg_stat_user_tables 12161 relid schemaname:n relname:n seq_scan:l seq_tup_read:l idx_scan:l idx_tup_fetch:l \
            n_tup_ins:l n_tup_upd:l n_tup_del:l n_tup_hot_upd:l n_live_tup:l n_dead_tup:l n_mod_since_analyze:l \
            n_ins_since_vacuum:l last_vacuum:z last_autovacuum:z last_analyze:z last_autoanalyze:z vacuum_count:l \
            autovacuum_count:l analyze_count:l autoanalyze_count:l
        pg_stat_wal_receiver 12236 pid:i status:t receive_start_lsn:t receive_start_tli:i written_lsn:t flushed_lsn:t \
            received_tli:i last_msg_send_time:z last_msg_receipt_time:z latest_end_lsn:t latest_end_time:z slot_name:t \
            sender_host:t sender_port:i conninfo:t
        pg_statistic_ext 3381 oid stxrelid stxname:n stxnamespace stxowner stxstattarget:i stxkeys:S stxkind:C \
            stxexprs:t
        pg_stats 12053 schemaname:n tablename:n attname:n inherited:b null_frac:f avg_width:i n_distinct:f \
            most_common_vals:T most_common_freqs:F histogram_bounds:T correlation:f most_common_elems:T \
            most_common_elem_freqs:F elem_count_histogram:F
        pg_subscription 6100 oid subdbid subskiplsn:t subname:n subowner subenabled:b subbinary:b substream:b \
            subtwophasestate:c subdisableonerr:b subconninfo:t subslotname:n subsynccommit:t subpublications:T
        pg_tables 12033 schemaname:n tablename:n tableowner:n=weir tablespace:n hasindexes:b hasrules:b hastriggers:b \
            rowsecurity:b
        pg_tablespace 1213 oid=1663 spcname:n=pg_default spcowner=10 spcacl:T spcoptions:T
        pg_trigger 2620 oid tgrelid tgparentid tgname:n tgfoid tgtype:s tgenabled:c tgisinternal:b tgconstrrelid \
            tgconstrindid tgconstraint tgdeferrable:b tginitdeferred:b tgnargs:s tgattr:S tgargs:y tgqual:t \
            tgoldtable:n tgnewtable:n
        pg_ts_config 3602 oid cfgname:n cfgnamespace cfgowner cfgparser
        pg_type 1247 oid typname:n typnamespace=11 typowner=10 typlen:s typbyval:b typtype:c typcategory:c \
            typispreferred:b typisdefined:b=t typdelim:c=, typrelid typsubscript:p typelem typarray typinput:p \
            typoutput:p typreceive:p typsend:p typmodin:p typmodout:p typanalyze:p typalign:c=i typstorage:c \
            typnotnull:b typbasetype typtypmod:i=-1 typndims:i=0 typcollation typdefaultbin:t typdefault:t typacl:T
        pg_user 12014 usename:n usesysid usecreatedb:b usesuper:b userepl:b usebypassrls:b passwd:t valuntil:z \
            useconfig:T
        pg_user_mapping 1418 oid umuser umserver umoptions:T
        pg_user_mappings 12327 umid srvid srvname:n umuser usename:n umoptions:T
        pg_views 12028 schemaname:n viewname:n viewowner:n=weir definition:t
        """

    /// The views of `information_schema`, in which a column without a type is a `name`.
    static let informationDeclarations = """
        character_sets 13250 character_set_catalog character_set_schema character_set_name=UTF8 \
            character_repertoire=UCS form_of_use=UTF8 default_collate_catalog default_collate_schema \
            default_collate_name
        check_constraints 13260 constraint_catalog constraint_schema constraint_name check_clause:t
        column_privileges 13285 grantor grantee table_catalog table_schema table_name column_name privilege_type:t \
            is_grantable:t
        columns 13295 table_catalog table_schema table_name column_name ordinal_position:i column_default:t \
            is_nullable:t data_type:t character_maximum_length:i character_octet_length:i numeric_precision:i \
            numeric_precision_radix:i numeric_scale:i datetime_precision:i interval_type:t interval_precision:i \
            character_set_catalog character_set_schema character_set_name collation_catalog collation_schema \
            collation_name domain_catalog domain_schema domain_name udt_catalog udt_schema=pg_catalog udt_name \
            scope_catalog scope_schema scope_name maximum_cardinality:i dtd_identifier is_self_referencing:t=NO \
            is_identity:t=NO identity_generation:t identity_start:t identity_increment:t identity_maximum:t \
            identity_minimum:t identity_cycle:t=NO is_generated:t=NEVER generation_expression:t is_updatable:t=NO
        constraint_column_usage 13300 table_catalog table_schema table_name column_name constraint_catalog \
            constraint_schema constraint_name
        key_column_usage 13329 constraint_catalog constraint_schema constraint_name table_catalog table_schema \
            table_name column_name ordinal_position:i position_in_unique_constraint:i
        referential_constraints 13339 constraint_catalog constraint_schema constraint_name unique_constraint_catalog \
            unique_constraint_schema unique_constraint_name match_option:t update_rule:t delete_rule:t
        role_table_grants 13421 grantor grantee table_catalog table_schema table_name privilege_type:t is_grantable:t \
            with_hierarchy:t
        routines 13377 specific_catalog specific_schema specific_name routine_catalog routine_schema routine_name \
            routine_type:t=FUNCTION data_type:t type_udt_catalog type_udt_schema type_udt_name routine_body:t=EXTERNAL \
            routine_definition:t external_name:t external_language:t is_deterministic:t security_type:t
        schemata 13382 catalog_name schema_name schema_owner=weir default_character_set_catalog \
            default_character_set_schema default_character_set_name sql_path:t
        sequences 13386 sequence_catalog sequence_schema sequence_name data_type:t numeric_precision:i \
            numeric_precision_radix:i numeric_scale:i start_value:t minimum_value:t maximum_value:t increment:t \
            cycle_option:t
        table_constraints 13411 constraint_catalog constraint_schema constraint_name table_catalog table_schema \
            table_name constraint_type:t is_deferrable:t initially_deferred:t enforced:t nulls_distinct:t
        table_privileges 13416 grantor grantee table_catalog table_schema table_name privilege_type:t is_grantable:t \
            with_hierarchy:t
        tables 13425 table_catalog table_schema table_name table_type:t self_referencing_column_name \
            reference_generation:t user_defined_type_catalog user_defined_type_schema user_defined_type_name \
            is_insertable_into:t=NO is_typed:t=NO commit_action:t
        triggers 13440 trigger_catalog trigger_schema trigger_name event_manipulation:t event_object_catalog \
            event_object_schema event_object_table action_order:i action_condition:t action_statement:t \
            action_orientation:t action_timing:t action_reference_old_table action_reference_new_table \
            action_reference_old_row action_reference_new_row created:z
        views 13483 table_catalog table_schema table_name view_definition:t check_option:t=NONE is_updatable:t=NO \
            is_insertable_into:t=NO is_trigger_updatable:t=NO is_trigger_deletable:t=NO \
            is_trigger_insertable_into:t=NO
        """

    static let keywordsDeclaration = "pg_get_keywords 0 word:t catcode:c barelabel:b catdesc:t baredesc:t"
}
