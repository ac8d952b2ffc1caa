# Registers the test programs with ctest: one entry per file, and more for shards and for cases that run apart.

# read_table(NAME): for each row `KEY VALUE` of NAME.txt, appends VALUE to the list NAME_of_KEY.
macro(read_table name)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${name}.txt)
  file(STRINGS ${name}.txt rows REGEX "^[^#]")
  foreach(row IN LISTS rows)
    string(REGEX MATCH "^([^ ]+) +([^ ]+)" pair "${row}")
    if(NOT pair OR NOT CMAKE_MATCH_1 IN_LIST test_programs)
      message(FATAL_ERROR "tests/${name}.txt: '${row}' must be a test program and a value")
    endif()
    list(APPEND ${name}_of_${CMAKE_MATCH_1} ${CMAKE_MATCH_2})
  endforeach()
endmacro()
read_table(extended_cases)
read_table(full_cases)
read_table(timed_cases)
read_table(slow_programs)

set(run_test ${CMAKE_CURRENT_SOURCE_DIR}/support/run_test.sh)

# add_entry(NAME PROGRAM [TIER NAME] [SHARDS N] [ARGUMENTS ...] [ENVIRONMENT ...] [PROPERTIES ...])
# The entry has the tier of its program, unless it names another.
function(add_entry name program)
  cmake_parse_arguments(entry "" "TIER;SHARDS" "ARGUMENTS;ENVIRONMENT;PROPERTIES" ${ARGN})
  if(NOT entry_SHARDS)
    set(entry_SHARDS 1)
  endif()
  if(NOT entry_TIER)
    set(entry_TIER ${tier_of_${program}})
  endif()
  if(DEFINED slow_programs_of_${program})
    list(APPEND entry_PROPERTIES COST ${slow_programs_of_${program}})
  elseif(file_of_${program} MATCHES "^integration/examples/")
    list(APPEND entry_PROPERTIES COST 30)
  endif()
  # Where slow_sync is preloaded, the sanitizer's library comes behind it.
  list(APPEND entry_ENVIRONMENT GTEST_TOTAL_SHARDS=${entry_SHARDS} ASAN_OPTIONS=verify_asan_link_order=0
       TSAN_OPTIONS=suppressions=${CMAKE_SOURCE_DIR}/tests/tsan.supp)
  set(command ${CMAKE_BINARY_DIR}/tests/${program})
  math(EXPR last "${entry_SHARDS} - 1")
  foreach(shard RANGE ${last})
    set(test ${name})
    if(last GREATER 0)
      set(test ${name}_${shard})
    endif()
    add_test(NAME ${test} COMMAND ${run_test} ${command} ${entry_ARGUMENTS})
    set_tests_properties(${test} PROPERTIES LABELS ${module_of_${program}} TIMEOUT 900 ${entry_PROPERTIES}
                         ENVIRONMENT "${entry_ENVIRONMENT};GTEST_SHARD_INDEX=${shard}")
    add_to_tier(${entry_TIER} ${test} NEEDS ${group_of_${program}})
    if(program STREQUAL spool_spool_crash_test)
      math(EXPR queue "${shard} % 2")
      set_tests_properties(${test} PROPERTIES COST 1000 RESOURCE_LOCK crash_queue_${queue})
    endif()
  endforeach()
endfunction()

function(add_entries program)
  # The longest programs are cut into shards, which run in parallel.
  set(shards 1)
  if(program MATCHES "^(spool_spool_crash|integration_sync)_test$")
    set(shards 6)
  elseif(program MATCHES "^integration_(certify_|gateway_custody|nats_source|source_contract|streams_back)|sql_deployment")
    set(shards 3)
  elseif(program MATCHES "^(forwarder_target_contract|integration_(gateway|carry))_test$")
    set(shards 2)
  endif()
  # Sweeps at every step or with sanitizers must finish in time on a fifth of a slow core. A prime spreads the cases of a
  # long scenario.
  set(sweep_shards ${shards})
  if(program MATCHES "^spool_(spool|pack|index)_crash_test$")
    set(sweep_shards 11)
  elseif(program STREQUAL spool_spool_retention_test)
    set(sweep_shards 2)  # one for each of its two power-cut cases
  endif()
  if(HOLDFAST_SANITIZE)
    set(shards ${sweep_shards})
  endif()

  foreach(table full extended timed)
    list(TRANSFORM ${table}_cases_of_${program} PREPEND --only= OUTPUT_VARIABLE only_${table})
    list(TRANSFORM ${table}_cases_of_${program} PREPEND --except= OUTPUT_VARIABLE except_${table})
  endforeach()

  # CI takes a sample of a program: some steps of its sweeps, some pairs of a slow program's cases and parameters, and
  # none of its rows in full_cases.txt. PROGRAM_whole then runs all of it. The parameters of a fixture are releases, and
  # those of the target contract are all targets, so neither is sampled.
  file(READ ${file_of_${program}} text)
  set(sample ${except_full})
  if(DEFINED slow_programs_of_${program} AND text MATCHES "\nTEST_P" AND NOT program MATCHES "released|target_contract")
    list(APPEND sample --sample)
  endif()
  # A stride is prime, because the sweeps choose their faults by the remainders of the step.
  set(stride 7)
  if(program STREQUAL spool_spool_crash_test)
    set(stride 23)
  endif()
  set(whole_stride 1)
  if(HOLDFAST_SANITIZE)
    if(program MATCHES "^spool_(spool|pack)_crash_test$")
      set(whole_stride 7)
    endif()
    set(sample "")
    set(stride ${whole_stride})
  elseif(sample OR text MATCHES "/sweep\\.h")
    add_entry(${program}_whole ${program} TIER full SHARDS ${sweep_shards} ARGUMENTS ${except_timed})
  endif()

  add_entry(${program} ${program} SHARDS ${shards} ARGUMENTS ${sample} ${except_extended} ${except_timed}
            ENVIRONMENT HOLDFAST_SWEEP_STRIDE=${stride})
  if(only_extended)
    add_entry(${program}_extended ${program} TIER extended ARGUMENTS ${only_extended} ${sample})
  endif()
  if(only_timed)
    add_entry(${program}_timed ${program} TIER extended ARGUMENTS ${only_timed} ${except_extended}
              PROPERTIES RUN_SERIAL ON)
  endif()
  # A suite that takes SpoolWorld's default runs twice: with packs, and with one file per record.
  if(file_of_${program} MATCHES "^spool/(engine|files)/" AND NOT program MATCHES "kept|pack|released|retention|expiry|gauge|unwritten")
    add_entry(${program}_unpacked ${program} TIER full SHARDS ${shards}
              ENVIRONMENT HOLDFAST_TEST_UNPACKED=1 HOLDFAST_SWEEP_STRIDE=${whole_stride})
  endif()
endfunction()
