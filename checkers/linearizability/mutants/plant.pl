# Applies the listed mutations to a copy of the sources, each guarded by its number.
# Mutations of the same expression are nested.
#
#   perl plant.pl LIST SOURCES
use strict; use warnings;
my ($list, $source) = @ARGV;
open my $in, "<", $list or die $!;
local $/ = "";
my ($number, $lost, %edits) = (0, 0);
while (my $block = <$in>) {
    my ($file, $place, $new) = grep { !/^#/ } split /\n/, $block;
    next unless defined $new;
    $number++;
    my $nth = $file =~ s/ (\d+)$// ? $1 : 1;
    $place =~ /^(.*)\[\[(.*)\]\](.*)$/ or die "$file: no expression in: $place\n";
    my ($before, $old, $after) = ($1, $2, $3);
    push @{$edits{$file}}, [$number, $nth, $before, $old, $after, $new];
}
for my $file (sort keys %edits) {
    open my $f, "<", "$source/$file" or die "$file: $!"; local $/; my $text = <$f>; close $f;
    # All places are found in the unchanged text, then replaced from the last.
    my %at;
    for my $edit (@{$edits{$file}}) {
        my ($number, $nth, $before, $old, $after, $new) = @$edit;
        my ($from, $left) = (-1, $nth);
        while ($left-- > 0) { $from = index($text, "$before$old$after", $from + 1); last if $from < 0; }
        if ($from < 0) { print STDERR "fault $number: not found in $file: $before$old$after\n"; $lost++; next; }
        my $key = ($from + length $before) . " " . length $old;
        push @{$at{$key}}, [$number, $new];
    }
    for my $key (sort { (split / /, $b)[0] <=> (split / /, $a)[0] } keys %at) {
        my ($from, $length) = split / /, $key;
        my $expression = substr $text, $from, $length;
        for (@{$at{$key}}) { $expression = "(if crate::mutant($_->[0]) { $_->[1] } else { $expression })"; }
        substr($text, $from, $length) = $expression;
    }
    open $f, ">", "$source/$file" or die $!; print $f $text; close $f;
}
exit($lost > 0);
