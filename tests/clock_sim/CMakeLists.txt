# The clock simulator; docs/development/testing.md says how to run it.
add_library(clock_sim_main OBJECT main.cc)
target_link_libraries(clock_sim_main PRIVATE holdfast_test_support)
compile_quickly(clock_sim_main)

function(add_clock_simulator name)
  add_executable(${name} $<TARGET_OBJECTS:clock_sim_main> ${ARGN})
  target_link_libraries(${name} PRIVATE holdfast_test_support holdfast_forwarder)
  link_as_crash_test(${name})
  holdfast_link_optimized_strings(${name})
endfunction()

add_clock_simulator(clock_sim)
add_test(NAME clock_sim COMMAND ${run_test} $<TARGET_FILE:clock_sim> 1 30)
add_test(NAME clock_sim_whole COMMAND ${run_test} $<TARGET_FILE:clock_sim> 1 200)
set_tests_properties(clock_sim clock_sim_whole PROPERTIES LABELS integration TIMEOUT 900)
add_to_tier(extended clock_sim NEEDS clock_sim)
add_to_tier(full clock_sim_whole NEEDS clock_sim)

# A mutant changes one file, whose functions then replace those of the product's library.
find_program(PATCH patch REQUIRED)
file(GLOB mutants CONFIGURE_DEPENDS mutants/*.patch)
foreach(patch ${mutants})
  get_filename_component(name ${patch} NAME_WE)
  file(STRINGS ${patch} target REGEX "^--- a/")
  string(REPLACE "--- a/" "${CMAKE_SOURCE_DIR}/" source ${target})
  add_custom_command(OUTPUT ${name}.cc DEPENDS ${patch} ${source}
                     COMMAND ${PATCH} --quiet --fuzz=0 -o ${name}.cc ${source} ${patch})
  add_clock_simulator(clock_mutant_${name} ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  set_target_properties(clock_mutant_${name} PROPERTIES EXCLUDE_FROM_ALL ON)
  holdfast_reuse_precompiled(clock_mutant_${name})
  target_link_options(clock_mutant_${name} PRIVATE LINKER:--allow-multiple-definition)
  add_test(NAME clock_mutant_${name} COMMAND clock_mutant_${name} 1 200)
  set_tests_properties(clock_mutant_${name} PROPERTIES LABELS mutants TIMEOUT 900
                       PASS_REGULAR_EXPRESSION "D10 is broken by")
  add_to_tier(full clock_mutant_${name} NEEDS clock_mutant_${name})
endforeach()
