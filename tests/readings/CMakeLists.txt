# The readings test; docs/development/testing.md says how to run it.
function(add_readings_test tier name)
  add_test(NAME ${name}
           COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --program $<TARGET_FILE:holdfast> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS readings SKIP_RETURN_CODE 77 TIMEOUT 900)
  add_to_tier(${tier} ${name} NEEDS holdfast)
endfunction()

# VictoriaMetrics is a large package, and MariaDB is slow to set up.
add_readings_test(default readings --seeds 1..24 --destinations influxdb,postgres,thingsboard)
add_readings_test(extended readings_extended --seeds 25..44)
add_readings_test(full readings_whole --seeds 45..84)
# A restart in a repeated hour without a zone and with a wrong one, and a message near that hour with a wrong format.
# In 752, one logger has several files, and rows with one time continue after a restart.
foreach(seed 642 651 739 752)
  add_readings_test(extended readings_seed_${seed} --seeds ${seed})
endforeach()

add_test(NAME readings_equal_times
         COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/equal_times.sh --program $<TARGET_FILE:holdfast>)
set_tests_properties(readings_equal_times PROPERTIES LABELS readings SKIP_RETURN_CODE 77 TIMEOUT 900)
add_to_tier(extended readings_equal_times NEEDS holdfast)

# The target readings_mutants builds a program for each patch in mutants/, and fails unless a seed fails its check.
set(runs)
foreach(row "time_as_utc time spring,steady" "shared_digits missing equal_times" "dropped_origin origin two_loggers"
            "missing_suffix values texts")
  separate_arguments(row)
  list(POP_FRONT row name check kinds)
  add_mutant_program(readings ${name})
  list(APPEND runs COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.sh --must-fail ${check} --seeds 1..200 --kinds ${kinds}
       --destinations influxdb --program $<TARGET_FILE:readings_mutant_${name}>)
endforeach()
add_custom_target(readings_mutants ${runs} USES_TERMINAL)
